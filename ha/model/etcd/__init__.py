"""The store: etcd v3's data model and API on a replicated log, and a client for it.

Read it in this order:

    api, errors     requests, results and errors, as data
    mvcc            keys and their history
    txn             validation and execution of transactions
    quota           the size of the database, and its limit
    commands        what the log holds
    machine         the replicated state machine: all of the above behind `ha.model.raft.StateMachine`
    watch           the watch hub: which watcher receives which change
    lessor          expires leases on the leader
    service         the API over consensus
    watch_stream    the watches of one client
    wire, gateway   the JSON gateway: its format, and its HTTP routes
    cluster_api     its routes for the membership and the leader
    messages, rpc   the gRPC API: its protobuf messages, and its methods
    backup, bolt    snapshots in the file format of the real etcd
    maintenance     the routes of alarms, defragmentation and snapshots
    data_directory  the files of a member, and its start from a restored snapshot
    member          the process

The client is `client` (failover), `endpoints` (which member to try first), `client_watch` and `responses` (decodes
JSON). `round_robin` and `connections` are the client of upstream's API server. `real_etcd` runs the real etcd in
place of our member.
"""

SERVING, REFUSED = "serving clients", "refused to start"
"""Log messages of a member: it accepts clients; its journal is damaged. `ha status` reads them."""
REMOVED = "the member has been permanently removed from the cluster"
"""The last log message of a member that was removed, as in etcd."""
