/** Checks every RPC against an independent authorization table. A new RPC fails here until it is added. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, failure, ok, type Failure } from '../../platform/base/index.ts'
import type { GrpcStatus } from '../../protocol/http/index.ts'
import { ALARM_ACTION, ALARM_REQUEST } from '../../protocol/etcd/index.ts'
import type { Call, StreamCall, UnaryHandler } from '../listener/index.ts'
import type { Credentials, Requests } from '../../cluster/member/index.ts'
import { AVAILABLE_PATHS, DESCRIBE_PATH, OBJECT_PATHS, SPACE_PATHS } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { etcdServices, guardedSpaces, guardedValues } from './index.ts'

/** Callers, identified by certificate. Both the target space and `default` have users. */
const CALLERS = ['nobody', 'user', 'root', 'user of default', 'root of default'] as const
type Caller = (typeof CALLERS)[number]

/** RPCs that are public or do their own authorization. */
const ALL = CALLERS
const USERS = ['user', 'root'] as const
const ROOT = ['root'] as const
const CLUSTER = ['root of default'] as const

const each = (
  service: string,
  who: readonly Caller[],
  calls: string,
): readonly (readonly [string, readonly Caller[]])[] => calls.split(' ').map((call) => [`/${service}${call}`, who])

const WHO: ReadonlyMap<string, readonly Caller[]> = new Map([
  ...each('etcdserverpb.KV/', ALL, 'Range RangeStream Put DeleteRange Txn'),
  ...each('skein.v1.Store/', ALL, 'Do AwaitJob History QueryIndex ListIndexes ChangeIndex Select'),
  ...each('etcdserverpb.Watch/', ALL, 'Watch'),
  ...each('etcdserverpb.Lease/', ALL, 'LeaseRevoke LeaseKeepAlive'),
  ...each('v3lockpb.Lock/', ALL, 'Lock Unlock'),
  ...each('v3electionpb.Election/', ALL, 'Campaign Proclaim Leader Observe Resign'),
  ...each('etcdserverpb.Auth/', ALL, 'AuthEnable AuthDisable AuthStatus Authenticate'),
  ...each('etcdserverpb.Auth/User', ALL, 'Add Get List Delete ChangePassword GrantRole RevokeRole'),
  ...each('etcdserverpb.Auth/Role', ALL, 'Add Get List Delete GrantPermission RevokePermission'),
  ...each('grpc.health.v1.Health/', ALL, 'Check'),
  ...each('skein.v1.Server/', ALL, 'Describe ProveKey'),
  ...each('etcdserverpb.Lease/', USERS, 'LeaseGrant LeaseTimeToLive LeaseLeases'),
  ...each('etcdserverpb.Cluster/', USERS, 'MemberList'),
  ...each('skein.v1.Server/', USERS, 'Identify'),
  ...each('etcdserverpb.Maintenance/', USERS, 'Status Alarm'),
  ...each('etcdserverpb.KV/', ROOT, 'Compact'),
  ...each('etcdserverpb.Maintenance/', ROOT, 'Hash HashKV Snapshot'),
  ...each('skein.v1.Server/', ROOT, 'Restore'),
  ...each('etcdserverpb.Cluster/', CLUSTER, 'MemberAdd MemberRemove MemberUpdate MemberPromote'),
  ...each('etcdserverpb.Maintenance/', CLUSTER, 'Downgrade Defragment MoveLeader'),
  ...each('skein.v1.Server/', CLUSTER, 'FinishUpgrade SetVoters Follow'),
])
/** If `default` has no users, anyone may change the cluster, but these expensive RPCs still need the space's root. */
const BURDENS = ['/etcdserverpb.Maintenance/Defragment', '/etcdserverpb.Maintenance/MoveLeader']

const DENIED = failure('permission-denied', 'not allowed', { etcd: 'ErrPermissionDenied' })

/** A `Requests` stub that only authenticates. Any other use throws. */
function requestsOf(told: {
  readonly hasClusterUsers: boolean
  readonly following?: Failure
  readonly onLook?: () => void
}): Requests {
  const pass = (): never => {
    throw new Error('the call is past its guard')
  }
  const anything: unknown = new Proxy(pass, { get: () => anything })
  const only = (known: object): unknown => new Proxy(known, { get: (of, name) => Reflect.get(of, name) ?? anything })
  const usersOf = (user: Caller, root: Caller) => ({
    isBehind: () => false,
    callerOf() {
      told.onLook?.()
      return ok(undefined)
    },
    refusal: (access: 'user' | 'root', { commonName }: Credentials) =>
      commonName === root || (access === 'user' && commonName === user) ? undefined : DENIED,
  })
  const readAuth = (_by: Credentials, _deadlineMs: number, done: (looked: unknown) => void): void => done(ok({}))
  const clusterUsers = told.hasClusterUsers
    ? { ...usersOf('user of default', 'root of default'), readAuth }
    : { refusal: () => undefined, isBehind: () => false }
  return only({
    users: only(usersOf('user', 'root')),
    clusterUsers: only(clusterUsers),
    refusalOfClients: () => told.following,
  }) as Requests
}

/** Makes calls and returns the status of those rejected before reaching their handler. */
function caller(requests: Requests) {
  const later: (() => void)[] = []
  const clock = { monotonicMs: () => 0, wallMs: () => 0, setTimer: () => ({ cancel: () => undefined }) }
  const world = { clock, endOfTurn: (step: () => void) => void later.push(step) } as unknown as World
  const { unary, streaming } = etcdServices(world, requests, { version: '1', backups: new Set() })
  const ask = (path: string, commonName: Caller, message: Uint8Array = EMPTY): GrpcStatus | undefined => {
    let ended: GrpcStatus | undefined
    const end = (status: GrpcStatus): void => void (ended ??= status)
    const answers = { respond: () => undefined, fail: end, finish: end }
    const call = { metadata: new Map(), commonName, deadlineMs: 0, cancelled: false, ...answers }
    try {
      const stream = streaming.get(path)
      if (stream !== undefined) stream(call as unknown as StreamCall)
      else unary.get(path)?.(message, call as unknown as Call)
      assert.ok(stream === undefined || ended === undefined, 'a stream must not end while it begins')
      for (const step of later.splice(0)) step()
    } catch (error) {
      if (!(error instanceof Error) || !error.message.includes('past its guard')) throw error
    }
    return ended
  }
  return { paths: [...unary.keys(), ...streaming.keys()], ask }
}

const isDenied = (status: GrpcStatus | undefined): boolean => status?.message.endsWith(': permission denied') === true

test('each RPC admits exactly the permitted callers', () => {
  const { paths, ask } = caller(requestsOf({ hasClusterUsers: true }))
  assert.deepEqual(paths.toSorted(), [...WHO.keys()].sort())
  for (const [path, who] of WHO)
    assert.deepEqual(
      CALLERS.filter((one) => !isDenied(ask(path, one))),
      who,
      path,
    )
  // Everybody may see the alarms, but only root may change them.
  const alarm = ALARM_REQUEST.encode({ action: ALARM_ACTION.deactivate, memberId: 0n, alarm: 0 })
  assert.deepEqual(
    CALLERS.filter((one) => !isDenied(ask('/etcdserverpb.Maintenance/Alarm', one, alarm))),
    ROOT,
  )
})

test('streams resolve their caller on open, and untranslated errors keep etcd’s form', () => {
  let looked = 0
  const { ask } = caller(requestsOf({ hasClusterUsers: true, onLook: () => void looked++ }))
  for (const path of ['/etcdserverpb.Watch/Watch', '/etcdserverpb.Lease/LeaseKeepAlive']) ask(path, 'user')
  assert.equal(looked, 2)
  const texts = ['Defragment', 'Hash', 'HashKV', 'Snapshot', 'Downgrade'].map(
    (call) => ask(`/etcdserverpb.Maintenance/${call}`, 'user')?.message,
  )
  const untranslated = 'auth: permission denied'
  assert.deepEqual(texts, [...Array.from({ length: 4 }, () => untranslated), 'etcdserver: permission denied'])
})

test('a space’s users do not restrict cluster changes if default has none', () => {
  const { ask } = caller(requestsOf({ hasClusterUsers: false }))
  for (const [path, who] of WHO) {
    const expected = BURDENS.includes(path) ? ROOT : who === CLUSTER ? ALL : who
    assert.deepEqual(
      CALLERS.filter((one) => !isDenied(ask(path, one))),
      expected,
      path,
    )
  }
})

test('while mirroring an etcd, only cluster and auth RPCs are served', () => {
  const following = failure('following', 'the cluster follows an etcd')
  const { paths, ask } = caller(requestsOf({ hasClusterUsers: true, following }))
  const isRefused = (path: string): boolean => ask(path, 'root')?.message.includes(following.message) === true
  const refused = new Set(paths.filter(isRefused).map((path) => path.split('/')[1] ?? ''))
  const answered = new Set(paths.filter((path) => !isRefused(path)).map((path) => path.split('/')[1] ?? ''))
  assert.deepEqual([...refused].sort(), [
    'etcdserverpb.KV',
    'etcdserverpb.Lease',
    'etcdserverpb.Watch',
    'skein.v1.Store',
    'v3electionpb.Election',
    'v3lockpb.Lock',
  ])
  assert.deepEqual([...answered].sort(), [
    'etcdserverpb.Auth',
    'etcdserverpb.Cluster',
    'etcdserverpb.Maintenance',
    'grpc.health.v1.Health',
    'skein.v1.Server',
  ])
})

/** Returns the callers that each RPC's guard admits. */
function passing(
  guarded: ReadonlyMap<string, UnaryHandler>,
  begun: () => number,
): ReadonlyMap<string, readonly Caller[]> {
  const isPast = (handler: UnaryHandler, commonName: Caller): boolean => {
    const before = begun()
    let isRefused = false
    const call = { metadata: new Map(), commonName, deadlineMs: 0, fail: () => void (isRefused = true) }
    handler(EMPTY, call as unknown as Call)
    assert.notEqual(begun() > before, isRefused, 'a call either begins or is refused')
    return !isRefused
  }
  return new Map(Array.from(guarded, ([path, handler]) => [path, CALLERS.filter((one) => isPast(handler, one))]))
}

test('only root manages spaces and object storage, and users manage their own access keys', () => {
  let begun = 0
  const paths = [...Object.values(SPACE_PATHS), ...Object.values(OBJECT_PATHS)]
  const guarded = guardedSpaces(
    requestsOf({ hasClusterUsers: true }),
    paths.map((path) => [path, () => void begun++]),
  )
  const own: readonly string[] = [
    OBJECT_PATHS.createKey,
    OBJECT_PATHS.deleteKey,
    OBJECT_PATHS.listKeys,
    OBJECT_PATHS.listBuckets,
    OBJECT_PATHS.quota,
    OBJECT_PATHS.undelete,
    OBJECT_PATHS.list,
    OBJECT_PATHS.measure,
    OBJECT_PATHS.address,
    OBJECT_PATHS.objectVersions,
    OBJECT_PATHS.deleteObject,
    OBJECT_PATHS.deleteObjects,
  ]
  const seen: readonly string[] = [SPACE_PATHS.list, SPACE_PATHS.parts]
  for (const [path, who] of passing(guarded, () => begun))
    assert.deepEqual(
      who,
      own.includes(path) ? ['user of default', 'root of default'] : seen.includes(path) ? USERS : CLUSTER,
      path,
    )
})

test('each available-space RPC needs its permission, and unlisted ones need write', () => {
  let begun = 0
  const rights: Readonly<Record<string, readonly string[]>> = { user: ['read', 'any'], root: ['read', 'write', 'any'] }
  const users = {
    refusal: (access: string, { commonName = '' }: Credentials) =>
      rights[commonName]?.includes(access) === true ? undefined : DENIED,
  }
  const { write, read, distance } = AVAILABLE_PATHS
  const guarded = guardedValues(
    users as unknown as Parameters<typeof guardedValues>[0],
    [write, read, distance, DESCRIBE_PATH, '/new'].map((path) => [path, () => void begun++]),
  )
  assert.deepEqual(
    [...passing(guarded, () => begun)],
    [
      [write, ROOT],
      [read, USERS],
      [distance, USERS],
      [DESCRIBE_PATH, ALL],
      ['/new', ROOT],
    ],
  )
})
