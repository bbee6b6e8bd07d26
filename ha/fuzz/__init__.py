"""Searches for faults that break the cluster. It grows trees of short simulations, and shrinks each kind of failure.

A *case* is a path that is simulated and checked. The cases of one seed form a *tree*. To *heal* a case is to finish its
run: undo all faults, wait for recovery, and run the final checks.

Read in this order:

    paths                              a path is a base scenario (cluster, clients, seed) and the steps that follow it
    shapes, cases, targets, schedules  draw base scenarios and steps
    trial, features, tree              grow the tree of one seed, towards new states
    drills                             add short cases after a tree
    shrinking                          simplify a failing path
    tasks, frontier, search            run many seeds on this machine (`workers`) or on several (`dask`)
"""
