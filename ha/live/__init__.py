"""The live view: a web page that shows a running cluster, and breaks it on request.

    observations, availability, story   what is known about the cluster. Pure
    presentation, kubernetes, custom    what differs between systems: the defaults, and their overrides
    view                                the page and its parts as HTML, drawn as in a report
    saved, report                       manual faults as an experiment, and what they caused
    sources                             observes a cluster that stays up
    watched_run                         the page of an experiment
    server                              HTTP: the page, its updates, and the faults

The server renders the parts of the page, once for all browsers, and sends those that changed.
"""
