/**
 * This test has its own list of who may make which call, and compares the port with it. A new call fails here until somebody has decided
 * who may make it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Failure } from '../../platform/base/index.ts'
import { EMPTY, failure, ok } from '../../platform/base/index.ts'
import type { GrpcStatus } from '../../protocol/http/index.ts'
import { ALARM_ACTION, encodeAlarmRequest } from '../../protocol/etcd/index.ts'
import type { Call, StreamCall, UnaryHandler } from '../listener/index.ts'
import type { Credentials, Requests } from '../../cluster/member/index.ts'
import { AVAILABLE_PATHS, DESCRIBE_PATH, FILES_PATHS, SPACE_PATHS } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { etcdServices, guardedSpaces, guardedValues } from './index.ts'

/** The callers, by their certificates. The space that is called has users of its own, and so has `default`. */
const CALLERS = ['nobody', 'user', 'root', 'user of default', 'root of default'] as const
type Caller = (typeof CALLERS)[number]

/** These calls look at the rights of their caller by themselves, or have an answer for everybody. */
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
  ...each('etcdserverpb.KV/', ALL, 'Range Put DeleteRange Txn'),
  ...each('skein.v1.Store/', ALL, 'Do AwaitJob History'),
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
  ...each('etcdserverpb.Maintenance/', USERS, 'Status Alarm'),
  ...each('etcdserverpb.KV/', ROOT, 'Compact'),
  ...each('etcdserverpb.Maintenance/', ROOT, 'Hash HashKV Snapshot'),
  ...each('skein.v1.Server/', ROOT, 'Restore'),
  ...each('etcdserverpb.Cluster/', CLUSTER, 'MemberAdd MemberRemove MemberUpdate MemberPromote'),
  ...each('etcdserverpb.Maintenance/', CLUSTER, 'Downgrade Defragment MoveLeader'),
  ...each('skein.v1.Server/', CLUSTER, 'FinishUpgrade Follow'),
])
/**
 * If `default` has no users, everybody may change the cluster, but only the user root of a space may burden
 * its servers.
 */
const BURDENS = ['/etcdserverpb.Maintenance/Defragment', '/etcdserverpb.Maintenance/MoveLeader']

const DENIED = failure('permission-denied', 'not allowed', { etcd: 'ErrPermissionDenied' })

/** Requests that only know who calls. Whatever else is asked of them throws. */
function requestsOf(told: {
  readonly hasClusterUsers: boolean
  readonly following?: Failure
  readonly onLook?: () => void
}): Requests {
  const pass = (): never => {
    throw new Error('the call is past its guard')
  }
  const past: unknown = new Proxy(pass, { get: () => past })
  const only = (known: object): unknown => new Proxy(known, { get: (of, name) => Reflect.get(of, name) ?? past })
  const usersOf = (user: Caller, root: Caller) => ({
    callerOf() {
      told.onLook?.()
      return ok(undefined)
    },
    refusal: (access: 'user' | 'root', { commonName }: Credentials) =>
      commonName === root || (access === 'user' && commonName === user) ? undefined : DENIED,
  })
  const look = (_by: Credentials, _deadlineMs: number, done: (looked: unknown) => void): void => done(ok({}))
  const clusterUsers = told.hasClusterUsers
    ? { ...usersOf('user of default', 'root of default'), look }
    : { refusal: () => undefined }
  return only({
    users: only(usersOf('user', 'root')),
    clusterUsers: only(clusterUsers),
    refusalOfClients: () => told.following,
  }) as Requests
}

/** Makes calls, and returns the answers with which they ended before anything was done. */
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

test('each call lets exactly those through who may make it', () => {
  const { paths, ask } = caller(requestsOf({ hasClusterUsers: true }))
  assert.deepEqual(paths.toSorted(), [...WHO.keys()].sort())
  for (const [path, who] of WHO)
    assert.deepEqual(
      CALLERS.filter((one) => !isDenied(ask(path, one))),
      who,
      path,
    )
  // Everybody may see the alarms, but only root may change them.
  const alarm = encodeAlarmRequest({ action: ALARM_ACTION.deactivate, memberId: 0n, alarm: 0 })
  assert.deepEqual(
    CALLERS.filter((one) => !isDenied(ask('/etcdserverpb.Maintenance/Alarm', one, alarm))),
    ROOT,
  )
})

test('a stream learns who calls when it begins, and etcd’s own form is kept for the errors that it does not translate', () => {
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

test('if only a space has users, they do not keep others from changing the cluster', () => {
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

test('while the cluster follows an etcd, only calls about the cluster and its users have an answer', () => {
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

/** Returns for each call those callers whom its guard lets through. */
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

test('only root changes spaces and files, and every user has access keys of his own', () => {
  let begun = 0
  const paths = [...Object.values(SPACE_PATHS), ...Object.values(FILES_PATHS)]
  const guarded = guardedSpaces(
    requestsOf({ hasClusterUsers: true }),
    paths.map((path) => [path, () => void begun++]),
  )
  const own: readonly string[] = [
    FILES_PATHS.createKey,
    FILES_PATHS.deleteKey,
    FILES_PATHS.listKeys,
    FILES_PATHS.listBuckets,
    FILES_PATHS.undelete,
    FILES_PATHS.list,
    FILES_PATHS.measure,
    FILES_PATHS.address,
  ]
  const seen: readonly string[] = [SPACE_PATHS.list, SPACE_PATHS.parts]
  for (const [path, who] of passing(guarded, () => begun))
    assert.deepEqual(
      who,
      own.includes(path) ? ['user of default', 'root of default'] : seen.includes(path) ? USERS : CLUSTER,
      path,
    )
})

test('each call of an available space needs its right, and a new one the right to write', () => {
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
