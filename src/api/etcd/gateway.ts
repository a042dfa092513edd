/**
 * Maps the HTTP paths of etcd's JSON gateway (`/v3/...`, or `/v3beta/` and `/v3alpha/` from older clients) and of
 * offline clients (`/skein/SPACE/...`) to gRPC methods. Source: etcd 3.5 `rpc.proto`, `v3lock.proto`,
 * `v3election.proto`.
 */
import { err, failure, utf8 } from '../../platform/base/index.ts'
import type { GatewayRoute, HttpResponse } from '../listener/index.ts'
import { JsonWriter, messageFromJson, parseJson } from '../../protocol/etcd/index.ts'
import { isSpaceName, SPACE_METADATA } from '../../protocol/wire/index.ts'

/** Each entry is `PATH: METHOD REQUEST RESPONSE`. Methods without a package belong to etcdserverpb. */
const ROUTES: Readonly<Record<string, string>> = {
  'kv/range': 'KV/Range RangeRequest RangeResponse',
  'kv/put': 'KV/Put PutRequest PutResponse',
  'kv/deleterange': 'KV/DeleteRange DeleteRangeRequest DeleteRangeResponse',
  'kv/txn': 'KV/Txn TxnRequest TxnResponse',
  'kv/compaction': 'KV/Compact CompactionRequest HeaderOnly',
  watch: 'Watch/Watch WatchRequest WatchResponse',
  'lease/grant': 'Lease/LeaseGrant LeaseGrantRequest LeaseGrantResponse',
  'lease/revoke': 'Lease/LeaseRevoke LeaseIdRequest HeaderOnly',
  'kv/lease/revoke': 'Lease/LeaseRevoke LeaseIdRequest HeaderOnly',
  'lease/keepalive': 'Lease/LeaseKeepAlive LeaseIdRequest LeaseKeepAliveResponse',
  'lease/timetolive': 'Lease/LeaseTimeToLive LeaseTimeToLiveRequest LeaseTimeToLiveResponse',
  'kv/lease/timetolive': 'Lease/LeaseTimeToLive LeaseTimeToLiveRequest LeaseTimeToLiveResponse',
  'lease/leases': 'Lease/LeaseLeases Empty LeaseLeasesResponse',
  'kv/lease/leases': 'Lease/LeaseLeases Empty LeaseLeasesResponse',
  'cluster/member/add': 'Cluster/MemberAdd MemberAddRequest MemberAddResponse',
  'cluster/member/remove': 'Cluster/MemberRemove MemberIdRequest MembersResponse',
  'cluster/member/update': 'Cluster/MemberUpdate MemberUpdateRequest MembersResponse',
  'cluster/member/list': 'Cluster/MemberList MemberListRequest MembersResponse',
  'cluster/member/promote': 'Cluster/MemberPromote MemberIdRequest MembersResponse',
  'maintenance/alarm': 'Maintenance/Alarm AlarmRequest AlarmResponse',
  'maintenance/status': 'Maintenance/Status Empty StatusResponse',
  'maintenance/defragment': 'Maintenance/Defragment Empty HeaderOnly',
  'maintenance/downgrade': 'Maintenance/Downgrade DowngradeRequest DowngradeResponse',
  'maintenance/hash': 'Maintenance/Hash Empty HashResponse',
  'maintenance/hashkv': 'Maintenance/HashKV HashKVRequest HashKVResponse',
  'maintenance/snapshot': 'Maintenance/Snapshot Empty SnapshotResponse',
  'maintenance/transfer-leadership': 'Maintenance/MoveLeader MoveLeaderRequest HeaderOnly',
  'auth/enable': 'Auth/AuthEnable Empty HeaderOnly',
  'auth/disable': 'Auth/AuthDisable Empty HeaderOnly',
  'auth/status': 'Auth/AuthStatus Empty AuthStatusResponse',
  'auth/authenticate': 'Auth/Authenticate AuthenticateRequest AuthenticateResponse',
  'auth/user/add': 'Auth/UserAdd AuthUserAddRequest HeaderOnly',
  'auth/user/get': 'Auth/UserGet AuthNameRequest AuthRolesResponse',
  'auth/user/list': 'Auth/UserList Empty AuthUserListResponse',
  'auth/user/delete': 'Auth/UserDelete AuthNameRequest HeaderOnly',
  'auth/user/changepw': 'Auth/UserChangePassword AuthUserChangePasswordRequest HeaderOnly',
  'auth/user/grant': 'Auth/UserGrantRole AuthUserGrantRoleRequest HeaderOnly',
  'auth/user/revoke': 'Auth/UserRevokeRole AuthUserRevokeRoleRequest HeaderOnly',
  'auth/role/add': 'Auth/RoleAdd AuthNameRequest HeaderOnly',
  'auth/role/get': 'Auth/RoleGet AuthRoleRequest AuthRoleGetResponse',
  'auth/role/list': 'Auth/RoleList Empty AuthRolesResponse',
  'auth/role/delete': 'Auth/RoleDelete AuthRoleRequest HeaderOnly',
  'auth/role/grant': 'Auth/RoleGrantPermission AuthRoleGrantPermissionRequest HeaderOnly',
  'auth/role/revoke': 'Auth/RoleRevokePermission AuthRoleRevokePermissionRequest HeaderOnly',
  'lock/lock': 'v3lockpb.Lock/Lock LockRequest LockResponse',
  'lock/unlock': 'v3lockpb.Lock/Unlock UnlockRequest HeaderOnly',
  'election/campaign': 'v3electionpb.Election/Campaign CampaignRequest CampaignResponse',
  'election/proclaim': 'v3electionpb.Election/Proclaim ProclaimRequest HeaderOnly',
  'election/leader': 'v3electionpb.Election/Leader LeaderRequest LeaderResponse',
  'election/observe': 'v3electionpb.Election/Observe LeaderRequest LeaderResponse',
  'election/resign': 'v3electionpb.Election/Resign ResignRequest HeaderOnly',
}

/** The gateway paths of client-streaming and server-streaming gRPC methods. */
const CLIENT_STREAMING: readonly string[] = ['watch', 'lease/keepalive']
const SERVER_STREAMING: readonly string[] = [...CLIENT_STREAMING, 'maintenance/snapshot', 'election/observe']

/** The gateway is a gRPC client of etcd's kind, which decides the format of a snapshot (`snapshot.ts`). */
const GATEWAY_METADATA: ReadonlyMap<string, string> = new Map([['user-agent', 'grpc-gateway']])

const BY_PATH: ReadonlyMap<string, GatewayRoute> = new Map(
  Object.entries(ROUTES).map(([path, line]) => [path, routeOf(path, line)]),
)

function routeOf(path: string, line: string): GatewayRoute {
  const [method = '', request = '', response = ''] = line.split(' ')
  return {
    path: method.includes('.') ? `/${method}` : `/etcdserverpb.${method}`,
    isClientStreaming: CLIENT_STREAMING.includes(path),
    isServerStreaming: SERVER_STREAMING.includes(path),
    metadata: GATEWAY_METADATA,
    toMessage(json) {
      const value = parseJson(json)
      return value === undefined ? err(NOT_JSON) : messageFromJson(request, value)
    },
    toJson: (message) => new JsonWriter(response, message),
  }
}

/**
 * Rejects a gateway call whose client certificate has a common name while auth is enabled. As in etcd, the gateway does
 * not authenticate by CN, and the client may expect it to.
 */
export const NO_COMMON_NAMES: HttpResponse = {
  status: 400,
  contentType: 'text/plain; charset=utf-8',
  body: utf8('CommonName of client sending a request against gateway will be ignored and not used as expected\n'),
}

const PUSH = 'Devices/Push DevicePushRequest DevicePushResponse'
const PULL = 'Devices/Pull DevicePullRequest DevicePullResponse'

/** Routes for offline clients. The space is in the path, because an extra header needs CORS preflight approval. */
export function deviceRoute(path: string): GatewayRoute | undefined {
  const [, space, call] = /^\/skein\/([^/]+)\/(push|pull)$/.exec(path) ?? []
  if (space === undefined || !isSpaceName(space)) return undefined
  const line = `skein.v1.${call === 'pull' ? PULL : PUSH}`
  const route = routeOf(path, line)
  return {
    ...route,
    isServerStreaming: call === 'pull',
    metadata: new Map([[SPACE_METADATA, space]]),
    isForPages: true,
  }
}

const NOT_JSON = failure('invalid-request', 'the request body is not JSON, or is truncated')

/** Whether the URL path starts with a JSON gateway prefix such as `/v3/`, even if no method matches. */
export function isGatewayPath(path: string): boolean {
  return /^\/v3(?:alpha|beta)?\//.test(path)
}

export function gatewayRoute(path: string): GatewayRoute | undefined {
  return BY_PATH.get(path.replace(/^\/v3(?:alpha|beta)?\//, ''))
}
