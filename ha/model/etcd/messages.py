"""The protobuf messages of etcd's API: number, name and type of every field, in the notation of `ha.model.protobuf`.

The numbers are the contract that etcd publishes in ``rpc.proto`` and ``kv.proto``. Messages and fields that ``etcdctl``
does not use are left out.
"""

from __future__ import annotations

from typing import get_args

from ha.model.etcd.api import (
    Alarm,
    AlarmAction,
    AlarmRequest,
    AlarmType,
    CompactionRequest,
    Compare,
    Comparison,
    DeleteRangeRequest,
    EmptyRequest,
    EventType,
    Filter,
    HashRequest,
    KeyValue,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    Member,
    MemberAddRequest,
    MemberRequest,
    MemberUpdateRequest,
    MoveLeaderRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SortOrder,
    SortTarget,
    Target,
    TxnRequest,
    WatchCancelRequest,
    WatchCreateRequest,
    WatchEvent,
    WatchRequest,
)
from ha.model.etcd.responses import (
    AlarmResponse,
    AuthStatusResponse,
    DeleteResponse,
    HashResponse,
    HeaderResponse,
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeasesResponse,
    LeaseStatus,
    LeaseTimeToLiveResponse,
    MemberAddResponse,
    MembersResponse,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    ResponseOp,
    SnapshotResponse,
    StatusResponse,
    TxnResponse,
    WatchResponse,
)
from ha.model.protobuf import Messages

MESSAGES = Messages(
    {
        KeyValue: "1 key bytes, 2 create_revision int, 3 mod_revision int, 4 version int, 5 value bytes, 6 lease int",
        WatchEvent: "1 type EventType, 2 kv KeyValue, 3 prev_kv KeyValue",
        EmptyRequest: "",
        # KV
        RangeRequest: "1 key bytes, 2 range_end bytes, 3 limit int, 4 revision int, 5 sort_order SortOrder, "
        "6 sort_target SortTarget, 7 serializable bool, 8 keys_only bool, 9 count_only bool, 10 min_mod_revision int, "
        "11 max_mod_revision int, 12 min_create_revision int, 13 max_create_revision int",
        PutRequest: "1 key bytes, 2 value bytes, 3 lease int, 4 prev_kv bool, 5 ignore_value bool, 6 ignore_lease bool",
        DeleteRangeRequest: "1 key bytes, 2 range_end bytes, 3 prev_kv bool",
        Compare: "1 result Comparison, 2 target Target, 3 key bytes, 4 version int, 5 create_revision int, "
        "6 mod_revision int, 7 value bytes, 8 lease int, 64 range_end bytes",
        RequestOp: "1 request_range RangeRequest, 2 request_put PutRequest, 3 request_delete_range DeleteRangeRequest, "
        "4 request_txn TxnRequest",
        TxnRequest: "1 compare Compare*, 2 success RequestOp*, 3 failure RequestOp*",
        CompactionRequest: "1 revision int, 2 physical bool",
        ResponseHeader: "1 cluster_id uint, 2 member_id uint, 3 revision int, 4 raft_term uint",
        HeaderResponse: "1 header ResponseHeader",
        RangeResponse: "1 header ResponseHeader, 2 kvs KeyValue*, 3 more bool, 4 count int",
        PutResponse: "1 header ResponseHeader, 2 prev_kv KeyValue",
        DeleteResponse: "1 header ResponseHeader, 2 deleted int, 3 prev_kvs KeyValue*",
        ResponseOp: "1 response_range RangeResponse, 2 response_put PutResponse, "
        "3 response_delete_range DeleteResponse, 4 response_txn TxnResponse",
        TxnResponse: "1 header ResponseHeader, 2 succeeded bool, 3 responses ResponseOp*",
        # Watch
        WatchRequest: "1 create_request WatchCreateRequest, 2 cancel_request WatchCancelRequest, "
        "3 progress_request EmptyRequest",
        WatchCreateRequest: "1 key bytes, 2 range_end bytes, 3 start_revision int, 4 progress_notify bool, "
        "5 filters Filter*, 6 prev_kv bool, 7 watch_id int, 8 fragment bool",
        WatchCancelRequest: "1 watch_id int",
        WatchResponse: "1 header ResponseHeader, 2 watch_id int, 3 created bool, 4 canceled bool, "
        "5 compact_revision int, 6 cancel_reason string, 7 fragment bool, 11 events WatchEvent*",
        # Lease
        LeaseGrantRequest: "1 ttl int, 2 id int",
        LeaseRevokeRequest: "1 id int",
        LeaseKeepAliveRequest: "1 id int",
        LeaseTimeToLiveRequest: "1 id int, 2 keys bool",
        LeaseStatus: "1 id int",
        LeaseGrantResponse: "1 header ResponseHeader, 2 id int, 3 ttl int",
        LeaseKeepAliveResponse: "1 header ResponseHeader, 2 id int, 3 ttl int",
        LeaseTimeToLiveResponse: "1 header ResponseHeader, 2 id int, 3 ttl int, 4 granted_ttl int, 5 keys bytes*",
        LeasesResponse: "1 header ResponseHeader, 2 leases LeaseStatus*",
        # Cluster, maintenance and auth
        Member: "1 id uint, 2 name string, 3 peer_urls string*, 4 client_urls string*, 5 is_learner bool",
        MemberAddRequest: "1 peer_urls string*, 2 is_learner bool",
        MemberAddResponse: "1 header ResponseHeader, 2 member Member, 3 members Member*",
        MemberRequest: "1 id uint",
        MemberUpdateRequest: "1 id uint, 2 peer_urls string*",
        MoveLeaderRequest: "1 target_id uint",
        MembersResponse: "1 header ResponseHeader, 2 members Member*",
        HashRequest: "1 revision int",
        HashResponse: "1 header ResponseHeader, 2 hash uint, 3 compact_revision int",
        StatusResponse: "1 header ResponseHeader, 2 version string, 3 db_size int, 4 leader uint, 5 raft_index uint, "
        "6 raft_term uint, 7 raft_applied_index uint, 8 errors string*, 9 db_size_in_use int, 10 is_learner bool",
        SnapshotResponse: "1 header ResponseHeader, 2 remaining_bytes uint, 3 blob bytes",
        Alarm: "1 member_id uint, 2 alarm AlarmType",
        AlarmRequest: "1 action AlarmAction, 2 member_id uint, 3 alarm AlarmType",
        AlarmResponse: "1 header ResponseHeader, 2 alarms Alarm*",
        AuthStatusResponse: "1 header ResponseHeader, 2 enabled bool, 3 auth_revision uint",
    },
    {
        "SortOrder": get_args(SortOrder),
        "SortTarget": get_args(SortTarget),
        "Comparison": get_args(Comparison),
        "Target": get_args(Target),
        "Filter": get_args(Filter),
        "EventType": get_args(EventType),
        "AlarmAction": get_args(AlarmAction),
        "AlarmType": get_args(AlarmType),
    },
)
