/**
 * The schema from which `json-message.ts` translates between JSON and protobuf, for etcd's messages and those of
 * offline clients. Fields are `NAME TYPE NUMBER`; `[]` means repeated, and a type that is no scalar or enum is a
 * message.
 * Source: etcd 3.5 `rpc.proto`, `kv.proto`, `auth.proto`, `v3lock.proto`, `v3election.proto`.
 */

const ENUMS: Readonly<Record<string, readonly string[]>> = {
  SortOrder: ['NONE', 'ASCEND', 'DESCEND'],
  SortTarget: ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'],
  CompareResult: ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'],
  CompareTarget: ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'],
  EventType: ['PUT', 'DELETE'],
  FilterType: ['NOPUT', 'NODELETE'],
  AlarmAction: ['GET', 'ACTIVATE', 'DEACTIVATE'],
  AlarmType: ['NONE', 'NOSPACE', 'CORRUPT'],
  DowngradeAction: ['VALIDATE', 'ENABLE', 'CANCEL'],
  PermissionType: ['READ', 'WRITE', 'READWRITE'],
  ValueType: ['REGISTER', 'COUNTER', 'SET'],
  WriteAction: ['PUT', 'REMOVE'],
  PushOutcome: ['TAKEN', 'BEHIND', 'COPIED', 'OTHER_LIFE'],
}

const HEADER = 'header ResponseHeader 1'
const MEMBERS = `${HEADER}, members Member[] 2`

const MESSAGES: Readonly<Record<string, string>> = {
  Empty: '',
  HeaderOnly: HEADER,
  ResponseHeader: 'cluster_id uint64 1, member_id uint64 2, revision int64 3, raft_term uint64 4',
  KeyValue: 'key bytes 1, create_revision int64 2, mod_revision int64 3, version int64 4, value bytes 5, lease int64 6',
  Event: 'type EventType 1, kv KeyValue 2, prev_kv KeyValue 3',

  RangeRequest: `key bytes 1, range_end bytes 2, limit int64 3, revision int64 4, sort_order SortOrder 5,
    sort_target SortTarget 6, serializable bool 7, keys_only bool 8, count_only bool 9, min_mod_revision int64 10,
    max_mod_revision int64 11, min_create_revision int64 12, max_create_revision int64 13`,
  RangeResponse: `${HEADER}, kvs KeyValue[] 2, more bool 3, count int64 4`,
  PutRequest: 'key bytes 1, value bytes 2, lease int64 3, prev_kv bool 4, ignore_value bool 5, ignore_lease bool 6',
  PutResponse: `${HEADER}, prev_kv KeyValue 2`,
  DeleteRangeRequest: 'key bytes 1, range_end bytes 2, prev_kv bool 3',
  DeleteRangeResponse: `${HEADER}, deleted int64 2, prev_kvs KeyValue[] 3`,
  RequestOp: `request_range RangeRequest 1, request_put PutRequest 2, request_delete_range DeleteRangeRequest 3,
    request_txn TxnRequest 4`,
  ResponseOp: `response_range RangeResponse 1, response_put PutResponse 2, response_delete_range DeleteRangeResponse 3,
    response_txn TxnResponse 4`,
  Compare: `result CompareResult 1, target CompareTarget 2, key bytes 3, version int64 4, create_revision int64 5,
    mod_revision int64 6, value bytes 7, lease int64 8, range_end bytes 64`,
  TxnRequest: 'compare Compare[] 1, success RequestOp[] 2, failure RequestOp[] 3',
  TxnResponse: `${HEADER}, succeeded bool 2, responses ResponseOp[] 3`,
  CompactionRequest: 'revision int64 1, physical bool 2',

  WatchRequest: `create_request WatchCreateRequest 1, cancel_request WatchCancelRequest 2, progress_request Empty 3`,
  WatchCreateRequest: `key bytes 1, range_end bytes 2, start_revision int64 3, progress_notify bool 4,
    filters FilterType[] 5, prev_kv bool 6, watch_id int64 7, fragment bool 8`,
  WatchCancelRequest: 'watch_id int64 1',
  WatchResponse: `${HEADER}, watch_id int64 2, created bool 3, canceled bool 4, compact_revision int64 5,
    cancel_reason string 6, fragment bool 7, events Event[] 11`,

  LeaseGrantRequest: 'TTL int64 1, ID int64 2',
  LeaseGrantResponse: `${HEADER}, ID int64 2, TTL int64 3, error string 4`,
  LeaseIdRequest: 'ID int64 1',
  LeaseKeepAliveResponse: `${HEADER}, ID int64 2, TTL int64 3`,
  LeaseTimeToLiveRequest: 'ID int64 1, keys bool 2',
  LeaseTimeToLiveResponse: `${HEADER}, ID int64 2, TTL int64 3, grantedTTL int64 4, keys bytes[] 5`,
  LeaseStatus: 'ID int64 1',
  LeaseLeasesResponse: `${HEADER}, leases LeaseStatus[] 2`,

  Member: 'ID uint64 1, name string 2, peerURLs string[] 3, clientURLs string[] 4, isLearner bool 5',
  MemberAddRequest: 'peerURLs string[] 1, isLearner bool 2',
  MemberAddResponse: `${HEADER}, member Member 2, members Member[] 3`,
  MemberIdRequest: 'ID uint64 1',
  MemberUpdateRequest: 'ID uint64 1, peerURLs string[] 2',
  MemberListRequest: 'linearizable bool 1',
  MembersResponse: MEMBERS,

  AlarmRequest: 'action AlarmAction 1, memberID uint64 2, alarm AlarmType 3',
  AlarmMember: 'memberID uint64 1, alarm AlarmType 2',
  AlarmResponse: `${HEADER}, alarms AlarmMember[] 2`,
  DowngradeRequest: 'action DowngradeAction 1, version string 2',
  DowngradeResponse: `${HEADER}, version string 2`,
  StatusResponse: `${HEADER}, version string 2, dbSize int64 3, leader uint64 4, raftIndex uint64 5, raftTerm uint64 6,
    raftAppliedIndex uint64 7, errors string[] 8, dbSizeInUse int64 9, isLearner bool 10`,
  HashResponse: `${HEADER}, hash uint32 2`,
  HashKVRequest: 'revision int64 1',
  HashKVResponse: `${HEADER}, hash uint32 2, compact_revision int64 3`,
  SnapshotResponse: `${HEADER}, remaining_bytes uint64 2, blob bytes 3`,
  MoveLeaderRequest: 'targetID uint64 1',

  AuthStatusResponse: `${HEADER}, enabled bool 2, authRevision uint64 3`,
  AuthenticateRequest: 'name string 1, password string 2',
  AuthenticateResponse: `${HEADER}, token string 2`,
  UserAddOptions: 'no_password bool 1',
  AuthUserAddRequest: 'name string 1, password string 2, options UserAddOptions 3, hashedPassword string 4',
  AuthNameRequest: 'name string 1',
  AuthUserChangePasswordRequest: 'name string 1, password string 2, hashedPassword string 3',
  AuthUserGrantRoleRequest: 'user string 1, role string 2',
  AuthUserRevokeRoleRequest: 'name string 1, role string 2',
  AuthRolesResponse: `${HEADER}, roles string[] 2`,
  AuthUserListResponse: `${HEADER}, users string[] 2`,
  AuthRoleRequest: 'role string 1',
  Permission: 'permType PermissionType 1, key bytes 2, range_end bytes 3',
  AuthRoleGetResponse: `${HEADER}, perm Permission[] 2`,
  AuthRoleGrantPermissionRequest: 'name string 1, perm Permission 2',
  AuthRoleRevokePermissionRequest: 'role string 1, key bytes 2, range_end bytes 3',

  LockRequest: 'name bytes 1, lease int64 2',
  LockResponse: `${HEADER}, key bytes 2`,
  UnlockRequest: 'key bytes 1',
  LeaderKey: 'name bytes 1, key bytes 2, rev int64 3, lease int64 4',
  CampaignRequest: 'name bytes 1, lease int64 2, value bytes 3',
  CampaignResponse: `${HEADER}, leader LeaderKey 2`,
  ProclaimRequest: 'leader LeaderKey 1, value bytes 2',
  LeaderRequest: 'name bytes 1',
  LeaderResponse: `${HEADER}, kv KeyValue 2`,
  ResignRequest: 'leader LeaderKey 1',

  // Skein's sync calls for offline clients in browsers (docs/skein.proto).
  WriteName: 'run uint64 1, number uint64 2',
  DeviceWrite: `type ValueType 1, name bytes 2, map bytes 3, action WriteAction 4, value bytes 5, amount int64 6,
    time_ms uint64 7, seen WriteName[] 8, own uint64[] 9`,
  DevicePushRequest: `life uint64 1, server uint64 2, door uint64 3, attempt uint64 4, device bytes 5, number uint64 6,
    writes DeviceWrite[] 7, person string 8`,
  DevicePushResult: 'run uint64 1, number uint64 2, refusal string 3',
  DevicePushResponse: `outcome PushOutcome 1, results DevicePushResult[] 2, known uint64 3, whole bool 4,
    lacking WriteName[] 5, alone bool 6`,
  DevicePullRequest: 'prefixes bytes[] 1, seen WriteName[] 2, person string 3',
  DeviceValue: 'run uint64 1, number uint64 2, value bytes 3, time_ms uint64 4, sum int64 5',
  DeviceCell: 'type ValueType 1, name bytes 2, map bytes 3, element bytes 4, values DeviceValue[] 5',
  DevicePullResponse: `life uint64 1, server uint64 2, door uint64 3, cells DeviceCell[] 4, seen WriteName[] 5,
    reset bool 6, whole bool 7`,
}

const SCALARS = ['bool', 'bytes', 'string', 'int64', 'uint64', 'uint32'] as const
export type Scalar = (typeof SCALARS)[number]

export type JsonField = {
  /** The field's name in the .proto file, used in JSON responses. */
  readonly name: string
  /** The field's name in camel case, which JSON requests may use as well. */
  readonly camelName: string
  readonly number: number
  readonly isRepeated: boolean
  readonly type:
    | { readonly kind: Scalar }
    | { readonly kind: 'enum'; readonly values: readonly string[] }
    | { readonly kind: 'message'; readonly name: string }
}

const FIELDS: ReadonlyMap<string, readonly JsonField[]> = new Map(
  Object.entries(MESSAGES).map(([name, fields]) => [name, fields === '' ? [] : fields.split(',').map(fieldOf)]),
)

const BY_NUMBER: ReadonlyMap<string, readonly (JsonField | undefined)[]> = new Map(
  Array.from(FIELDS, ([name, fields]) => {
    const byNumber: (JsonField | undefined)[] = []
    for (const field of fields) byNumber[field.number] = field
    return [name, byNumber]
  }),
)

function fieldOf(text: string): JsonField {
  const [name = '', type = '', number] = text.trim().split(' ')
  const single = type.replace('[]', '')
  const scalar = SCALARS.find((name) => name === single)
  const values = ENUMS[single]
  return {
    name,
    camelName: name.replaceAll(/_([a-zA-Z])/g, (_, letter: string) => letter.toUpperCase()),
    number: Number(number),
    isRepeated: single !== type,
    type:
      scalar !== undefined
        ? { kind: scalar }
        : values !== undefined
          ? { kind: 'enum', values }
          : { kind: 'message', name: single },
  }
}

/** The field of a message that has this number. */
export function jsonFieldOf(message: string, number: number): JsonField | undefined {
  return BY_NUMBER.get(message)?.[number]
}

/** The fields of a message in the order of their numbers. */
export function jsonFieldsOf(message: string): readonly JsonField[] {
  return FIELDS.get(message) ?? []
}
