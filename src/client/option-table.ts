/** The valid option names of every client method. `base/unknown-options.ts` refuses others. */
import { isAwaitable, refuseMistake, type OptionNames } from '../platform/base/index.ts'
import { SCHEDULE_OPTIONS } from './queue/schedules/declare.ts'
import type { TlsOptions } from '../platform/world/index.ts'
import type {
  AvailableCounter,
  AvailableDeleteOptions,
  AvailableReadOptions,
  AvailableSet,
  AvailableSpace,
  AvailableValues,
  AvailableWriteOptions,
  DeviceTokenOptions,
  Register,
} from './available/available.ts'
import { keysOf, type Bytes } from './base/bytes.ts'
import type { Codec } from './base/codec.ts'
import type { Bucket } from './objects/types.ts'
import type { Client } from './interface.ts'
import type { DeleteOptions, Operations, PutOptions, ViewRange } from './keys/operations.ts'
import type { ScanOptions } from './keys/scan.ts'
import type { DirectCalls } from './keys/transact/direct-calls.ts'
import type { Barrier, DoubleBarrier } from './locks/barrier.ts'
import type { Election } from './locks/election.ts'
import type { PushOptions } from './queue/producer/push-options.ts'
import type { JobQueue } from './queue/types.ts'
import { createOverlapCheck } from './queue/view-overlap.ts'
import type { HoldOptions, WaitOptions } from './base/wait-scope.ts'
import type { Counter } from './primitives/counter.ts'
import type { RateLimiter } from './primitives/rate-limiter.ts'
import type { RateLimit } from './primitives/rate-limit-algorithms.ts'
import type { CallOptions, ClientOptions, ReadOptions } from './rpc/index.ts'
import type { Keys } from './base/types.ts'
import type { View, ViewOptions } from './watches/view-types.ts'
import type { ShardedSpace, ShardedView } from './sharded/sharded-space.ts'
import type { ShardedSnapshot } from './sharded/snapshot.ts'

import {
  withoutOptions,
  refuseUnknownOptions,
  withCheckedNames as check,
  type OptionTable,
} from './base/unknown-options.ts'

const CALL: OptionNames<CallOptions> = { timeoutMs: true, signal: true }
const READ: OptionNames<ReadOptions> = { ...CALL, trustClocks: true }
const TOUCH = { ...CALL, known: true } as const
const KEYS: OptionNames<Keys> = { key: true, rangeEnd: true, prefix: true }
const SERIALIZABLE = { ...CALL, serializable: true } as const
const GET = { ...SERIALIZABLE, trustClocks: true } as const
const SCAN: OptionNames<ScanOptions> = {
  ...READ,
  revision: true,
  limit: true,
  pageSize: true,
  keysOnly: true,
  withValueSizes: true,
  reverse: true,
}
const HOLD: OptionNames<HoldOptions & WaitOptions> = { ...CALL, ttlSeconds: true, lease: true }
const WATCH = {
  startRevision: true,
  prevKv: true,
  noPut: true,
  noDelete: true,
  requireLeader: true,
  signal: true,
} as const
const RANGE: OptionNames<ViewRange> = { prefix: true, from: true, to: true }
const PREVIOUS: OptionNames<DeleteOptions> = { previous: true }
const EXPIRY = { ttlSeconds: true, keepTtl: true, lease: true, ignoreLease: true } as const
const PUT: OptionNames<PutOptions> = { ...EXPIRY, previous: true }
const WITH: OptionNames<ViewOptions<unknown>> = {
  codec: true,
  prefix: true,
  keepUnknownFields: true,
  unique: true,
  perPartition: true,
  indexNestedKeys: true,
}
const TABLE = { schema: true, perTenant: true, indexes: true, unique: true, search: true, migrations: true } as const
const ATTEMPTS = {
  attempts: true,
  maxStalls: true,
  backoffMs: true,
  backoffFactor: true,
  maxBackoffMs: true,
  jitter: true,
  timeLimitMs: true,
  backoff: true,
  maxBackoff: true,
  timeLimit: true,
  keepResult: true,
  group: true,
} as const
const PUSH: OptionNames<PushOptions> = {
  ...ATTEMPTS,
  id: true,
  delayMs: true,
  delay: true,
  at: true,
  priority: true,
  front: true,
}
/** `withOutcome` is missing from the last overload of `push`, from which the table's type is derived. */
const OUTCOME = { ...PUSH, withOutcome: true, replace: true, afterActive: true } as const

const CLIENT: OptionTable<Client> = {
  range: [1, READ],
  get: [1, GET],
  scan: [0, { ...KEYS, ...SCAN }],
  history: [0, { ...KEYS, ...CALL, since: true, withinMs: true, newestFirst: true, atRevision: true }],
  undo: [
    0,
    {
      ...KEYS,
      ...CALL,
      since: true,
      withinMs: true,
      revision: true,
      untilRevision: true,
      dryRun: true,
      includeLeased: true,
      onKey: true,
    },
  ],
  historyBounds: [0, { ...KEYS, ...CALL }],
  with: [0, WITH],
  put: [2, { ...CALL, ...EXPIRY, prevKv: true, ignoreValue: true }],
  touch: [2, TOUCH],
  writeMany: [1, CALL],
  delete: [1, CALL],
  deleteRange: [1, CALL],
  txn: [1, CALL],
  transact: [1, CALL, 'rejects'],
  compact: [1, { ...CALL, physical: true }],
  watch: [0, { ...KEYS, ...WATCH }],
  grantLease: [1, { ...CALL, id: true, keepAlive: true, holder: true }],
  adoptLease: [1, CALL],
  renewLease: [1, CALL],
  revokeLease: [1, CALL],
  leaseTimeToLive: [1, { ...CALL, keys: true, includeExpired: true }],
  leases: [0, CALL],
  leaseHolders: [0, CALL],
  lock: [1, HOLD],
  tryLock: [1, HOLD],
  readLock: [1, HOLD],
  tryReadLock: [1, HOLD],
  queues: [0, { ...CALL, prefix: true }],
  indexes: [0, { ...CALL, prefix: true, shardKeys: true }, 'rejects'],
  table: [1, TABLE],
  tables: [0, CALL],
  dropTable: [1, CALL],
  memberList: [0, { ...CALL, linearizable: true }, 'rejects'],
  memberAdd: [1, CALL],
  memberRemove: [1, CALL],
  memberUpdate: [1, CALL],
  memberPromote: [1, CALL],
  status: [1, CALL, 'rejects'],
  moveLeader: [1, CALL, 'rejects'],
}
const VIEW: OptionTable<View<unknown>> = {
  get: [1, GET],
  put: [2, { ...CALL, ...PUT }],
  touch: [2, TOUCH],
  getMany: [1, READ],
  delete: [1, CALL],
  deleteRange: [1, CALL],
  deleteMany: [1, CALL],
  scan: [0, { ...RANGE, ...SCAN, after: true }],
  page: [0, { ...RANGE, ...CALL, limit: true, reverse: true, after: true, count: true }, 'rejects'],
  watch: [0, { ...RANGE, ...WATCH, key: true }],
  follow: [1, { onError: true }],
  followAll: [1, { onError: true }],
  update: [2, { ...CALL, ...EXPIRY, attempts: true }],
  index: [1, { perPartition: true, under: true, indexNestedKeys: true }],
  transact: CLIENT.transact,
  with: [0, WITH],
}
const OPERATIONS: OptionTable<View<unknown>['op']> = {
  put: [2, PUT],
  list: [0, { ...RANGE, limit: true, keysOnly: true }],
  delete: [1, PREVIOUS],
  deleteRange: [1, PREVIOUS],
}
const QUEUE: OptionTable<JobQueue<unknown>> = {
  push: [1, { ...CALL, ...OUTCOME }, 'rejects'],
  pushMany: [
    1,
    { ...CALL, ...ATTEMPTS, delayMs: true, delay: true, at: true, priority: true, front: true, each: true },
  ],
  get: [1, CALL],
  result: [1, CALL],
  list: [0, { ...CALL, state: true, limit: true }],
  promote: [1, CALL, 'rejects'],
  cancel: [1, { ...CALL, active: true, force: true }],
  purge: [0, { ...CALL, force: true }],
  groups: [0, CALL],
  idle: [0, CALL],
  take: [0, HOLD],
  tryTake: [0, HOLD],
  work: [1, { ttlSeconds: true, concurrency: true, signal: true, onError: true, onEvent: true }],
  pause: [0, CALL],
  resume: [0, CALL],
  configure: [1, CALL],
  settings: [0, CALL],
  size: [0, CALL],
  counts: [0, CALL],
  waitingSince: [0, CALL],
  repeated: [0, CALL],
  deleteRepeated: [1, CALL, 'rejects'],
}
const RATE: OptionNames<RateLimit & { window: unknown }> = {
  limit: true,
  windowMs: true,
  window: true,
  kind: true,
  by: true,
}
const ELECTION: OptionTable<Election> = { campaign: [1, HOLD], leader: [0, CALL], observe: [0, { signal: true }] }
const BARRIER: OptionTable<Barrier> = { raise: [0, { ...CALL, lease: true }], lift: [0, CALL], wait: [0, CALL] }
const DOUBLE_BARRIER: OptionTable<DoubleBarrier> = { enter: [0, HOLD] }
const COUNTER: OptionTable<Counter> = {
  get: [0, CALL],
  add: [1, { ...CALL, ttlSeconds: true }, 'rejects'],
  compareAndSet: [2, CALL],
}
const LIMITER: OptionTable<RateLimiter> = { reset: [1, CALL] }

const STALENESS: OptionNames<AvailableReadOptions> = { ...CALL, atMostStaleMs: true }
const REPLICAS: OptionNames<AvailableDeleteOptions> = { ...CALL, replicas: true }
const EXPIRING: OptionNames<AvailableWriteOptions> = { ...REPLICAS, ttlSeconds: true }
const REGISTER: OptionTable<Register<unknown>> = {
  put: [1, EXPIRING],
  get: [0, STALENESS],
  all: [0, STALENESS],
  delete: [0, REPLICAS],
}
const AVAILABLE_COUNTER: OptionTable<AvailableCounter> = {
  add: [1, EXPIRING],
  get: [0, STALENESS],
  delete: [0, { ...REPLICAS, force: true }],
}
const DEVICE_TOKEN: OptionNames<DeviceTokenOptions> = {
  ...CALL,
  person: true,
  read: true,
  write: true,
  ttlSeconds: true,
}
const SET: OptionTable<AvailableSet<unknown>> = {
  add: [1, EXPIRING],
  delete: [1, REPLICAS],
  has: [1, STALENESS],
  values: [0, STALENESS],
}
const VALUES: OptionTable<AvailableValues> = {
  watch: [0, { name: true, prefix: true, existing: true, after: true, codec: true, once: true, signal: true }],
}
const SHARDED_SCAN = {
  ...RANGE,
  ...READ,
  limit: true,
  pageSize: true,
  keysOnly: true,
  withValueSizes: true,
  reverse: true,
  wholePartitions: true,
} as const
const SNAPSHOT: OptionTable<ShardedSnapshot<unknown>> = {
  get: [1, CALL, 'rejects'],
  scan: [0, SHARDED_SCAN],
  with: [0, WITH],
}
const SHARDED_SPACE: OptionTable<ShardedSpace> = {
  get: VIEW.get,
  put: VIEW.put,
  getMany: [1, { ...READ, acrossPartitions: true }],
  txn: [0, { acrossPartitions: true }],
  transact: [1, { ...CALL, acrossPartitions: true }, 'rejects'],
  delete: VIEW.delete,
  deleteRange: VIEW.deleteRange,
  deleteMany: VIEW.deleteMany,
  update: VIEW.update,
  with: VIEW.with,
  scan: [0, SHARDED_SCAN],
  index: VIEW.index,
  indexes: [0, { ...CALL, prefix: true, shardKeys: true }, 'rejects'],
  table: [1, TABLE],
  tables: [0, CALL],
  dropTable: [1, CALL],
  snapshot: [0, CALL, 'rejects'],
  watch: [0, { ...RANGE, key: true, prevKv: true, noPut: true, noDelete: true, signal: true, after: true }],
}

const SHARDED = { ...CALL, replicas: true, splits: true, ifNotExists: true } as const
const SPACES: OptionTable<Client['spaces']> = {
  create: [1, { ...CALL, replicas: true, kind: true, ifNotExists: true }],
  reserve: [1, { ...CALL, replicas: true }],
  createSharded: [1, SHARDED],
  split: [2, CALL],
  delete: [1, CALL],
  list: [0, SERIALIZABLE],
  resize: [2, CALL],
  move: [3, CALL],
  lead: [2, CALL],
  drain: [1, { ...CALL, undo: true, diskLost: true }],
  checkDiskLost: [1, CALL, 'rejects'],
  allow: [3, CALL],
  disallow: [2, CALL],
  users: [1, SERIALIZABLE],
}
const SCALING: OptionTable<Client['scaling']> = {
  status: [0, SERIALIZABLE],
  setPolicy: [1, CALL],
  clearPolicy: [0, CALL],
}
const POLICY: OptionNames<Parameters<Client['scaling']['setPolicy']>[0]> = {
  min: true,
  max: true,
  shrinkAfterMs: true,
  targetUtilizationPercent: true,
}
const USERS: OptionTable<Client['users']> = {
  login: [2, CALL],
  enable: [0, CALL],
  disable: [0, CALL],
  status: [0, CALL],
  add: [2, { ...CALL, ifNotExists: true }],
  delete: [1, CALL],
  changePassword: [2, CALL],
  list: [0, CALL],
  get: [1, CALL],
  grant: [2, CALL],
  revoke: [2, CALL],
}
const ROLES: OptionTable<Client['users']['roles']> = {
  add: [1, { ...CALL, ifNotExists: true }],
  delete: [1, CALL],
  list: [0, CALL],
  get: [1, CALL],
  allow: [3, CALL],
  disallow: [2, CALL],
}
const LIST_OBJECTS = { ...CALL, prefix: true, after: true, limit: true } as const
const PRESIGN = { ...CALL, uploadOrigin: true, validSeconds: true, version: true, inline: true } as const
const BUCKETS: OptionTable<Client['buckets']> = {
  create: [1, CALL],
  delete: [1, CALL],
  list: [0, CALL],
  users: [1, CALL],
  allow: [3, CALL],
  disallow: [2, CALL],
  versions: [1, CALL, 'rejects'],
  keepVersions: [2, CALL, 'rejects'],
  makePublic: [1, { ...CALL, prefix: true }, 'rejects'],
  makePrivate: [1, { ...CALL, prefix: true }, 'rejects'],
  restoring: [0, CALL, 'rejects'],
  quota: [0, CALL, 'rejects'],
  undelete: [
    2,
    { ...CALL, key: true, prefix: true, dryRun: true, expired: true, allowPublic: true, onExpiration: true },
  ],
  listObjects: [1, LIST_OBJECTS, 'rejects'],
  size: [1, { ...CALL, prefix: true, quick: true }, 'rejects'],
  presign: [3, PRESIGN],
  objectVersions: [2, { ...CALL, after: true, limit: true }],
  deleteObjects: [2, CALL],
  check: [0, { ...CALL, bucket: true, without: true, limit: true }, 'rejects'],
}
/** `put` checks its own options. */
const BUCKET: OptionTable<Omit<Bucket, 'put'>> = {
  get: [1, { ...CALL, range: true }, 'rejects'],
  head: [1, CALL, 'rejects'],
  delete: [1, { ...CALL, ifMatch: true }, 'rejects'],
  list: [0, { ...CALL, prefix: true, after: true, limit: true }],
}
const ACCESS_KEYS: OptionTable<Client['accessKeys']> = {
  create: [0, { ...CALL, user: true }],
  revoke: [1, CALL],
  list: [0, CALL],
}
const MAINTENANCE: OptionTable<Client['maintenance']> = {
  alarms: [0, CALL],
  raise: [1, CALL],
  disarm: [1, CALL],
  finishUpgrade: [0, CALL],
  identity: [0, CALL],
  archived: [0, CALL, 'rejects'],
  setVoters: [1, CALL],
  follow: [1, CALL, 'rejects'],
  restore: [1, CALL, 'rejects'],
  defragment: [1, CALL],
  erase: [2, CALL],
  hashKv: [2, CALL, 'rejects'],
}
const DEAD: OptionTable<JobQueue<unknown>['dead']> = {
  retry: [1, { ...CALL, value: true, from: true, dryRun: true }],
  retryAll: [0, CALL, 'rejects'],
  delete: [1, CALL],
}
const DONE: OptionTable<JobQueue<unknown>['done']> = { get: [1, CALL] }
const SCHEDULES: OptionTable<JobQueue<unknown>['schedules']> = {
  set: [3, { ...CALL, ...SCHEDULE_OPTIONS }, 'rejects'],
  get: [1, CALL, 'rejects'],
  delete: [1, CALL, 'rejects'],
  list: [0, CALL],
}
const PUSHES: OptionTable<JobQueue<unknown>['op']> = { push: [1, OUTCOME] }
const TLS_FILES: OptionNames<NonNullable<TlsOptions['files']>> = { cert: true, key: true, ca: true, crl: true }
const TLS: OptionNames<TlsOptions> = {
  ...TLS_FILES,
  files: true,
  requestClientCert: true,
  allowedCommonNames: true,
  allowedHostNames: true,
  serverName: true,
  minVersion: true,
  cipherSuites: true,
}
const CLIENT_OPTIONS: OptionNames<ClientOptions> = {
  endpoints: true,
  timeoutMs: true,
  tls: true,
  auth: true,
  key: true,
  resendWrites: true,
  hedgeReads: true,
  dialLeaders: true,
  onCall: true,
  name: true,
  metadata: true,
  strict: true,
}

/** Wraps a client to refuse unknown options. Internal calls use the unwrapped client. */
export function withNameChecks(client: Client, directCalls: DirectCalls): Client {
  const overlaps = createOverlapCheck()
  const view = <T>(target: View<T>, prefix: string | undefined): View<T> => {
    const checked = check('view', target, VIEW as OptionTable<View<T>>)
    const op = check(
      'view.op',
      withoutOptions('view.op', directCalls.tracking(target.op), { get: 1 }),
      OPERATIONS as OptionTable<Operations<T>>,
    )
    return { ...checked, op, with: (options) => view(checked.with(options), overlaps.useView(options, prefix)) }
  }
  const queue = <T, R>(target: JobQueue<T, R>): JobQueue<T, R> => ({
    ...check(
      'queue',
      withCheckedEach(directCalls.guarding('a queue', target, ['push', 'pushMany'])),
      QUEUE as OptionTable<JobQueue<T, R>>,
    ),
    dead: check('queue.dead', target.dead, DEAD as OptionTable<JobQueue<T>['dead']>),
    done: check('queue.done', target.done, DONE as OptionTable<JobQueue<T>['done']>),
    schedules: check('queue.schedules', target.schedules, SCHEDULES as OptionTable<JobQueue<T>['schedules']>),
    op: check(
      'queue.op',
      withoutOptions('queue.op', directCalls.tracking(target.op), { cancel: 1, promote: 1, wake: 1 }),
      PUSHES as OptionTable<JobQueue<T>['op']>,
    ),
  })
  const checked = check('client', client, CLIENT)
  const { space } = client
  const scaling = check('scaling', client.scaling, SCALING)
  const wrapped: Client = {
    ...checked,
    // Not in the client's own `range`, through which a transaction reads too.
    async range(request, options) {
      directCalls.onRead(() => keysOf(request), request?.revision)
      return checked.range(request, options)
    },
    with: (options) => view(checked.with(options), overlaps.useView(options, '')),
    queue(name, codec) {
      overlaps.useQueue(name)
      return queue(client.queue(name, codec))
    },
    space: ((name: string, chosen: { readonly kind: 'sharded' }) => {
      refuseUnknownOptions('client.space', chosen, { kind: true })
      return space(name, chosen)
    }) as Client['space'],
    election: (name) => check('election', client.election(name), ELECTION),
    barrier: (name) => check('barrier', client.barrier(name), BARRIER),
    doubleBarrier: (name, parties) => check('doubleBarrier', client.doubleBarrier(name, parties), DOUBLE_BARRIER),
    counter: (name) => check('counter', directCalls.guarding('a counter', client.counter(name), ['add']), COUNTER),
    rateLimiter(name, limit) {
      refuseUnknownOptions('client.rateLimiter', limit, RATE)
      return check('rateLimiter', client.rateLimiter(name, limit), LIMITER)
    },
    spaces: check('spaces', client.spaces, SPACES),
    scaling: {
      ...scaling,
      async setPolicy(policy, options) {
        refuseUnknownOptions('scaling.setPolicy', policy, POLICY)
        return scaling.setPolicy(policy, options)
      },
    },
    users: { ...check('users', client.users, USERS), roles: check('users.roles', client.users.roles, ROLES) },
    bucket: (name) => check('bucket', client.bucket(name), BUCKET as OptionTable<Bucket>),
    buckets: check('buckets', client.buckets, BUCKETS),
    accessKeys: check('accessKeys', client.accessKeys, ACCESS_KEYS),
    maintenance: check('maintenance', client.maintenance, MAINTENANCE),
  }
  useReplacements(client, wrapped)
  return wrapped
}

/** Checks the options that the function `each` of `pushMany` returns. */
function withCheckedEach<T, R>(queue: JobQueue<T, R>): JobQueue<T, R> {
  const pushMany: JobQueue<T, R>['pushMany'] = async (values, options) => {
    const given = options?.each
    if (typeof given !== 'function') return queue.pushMany(values, options)
    const each: typeof given = (value, index) => {
      const own = given(value, index)
      if (!own) return own
      if (typeof own !== 'object' || isAwaitable(own))
        refuseMistake('option-ignored', 'the function each must return options, such as { id }, and must not be async')
      refuseUnknownOptions('queue.pushMany’s each', own, PUSH)
      return own
    }
    return queue.pushMany(values, { ...options, each })
  }
  return { ...queue, pushMany }
}

/** If the application monkey-patches a client method (to count calls, say), internal calls use the patch too. */
function useReplacements(client: Client, wrapped: Client): void {
  for (const name of Object.keys(wrapped)) {
    const [given, own]: readonly unknown[] = [Reflect.get(wrapped, name), Reflect.get(client, name)]
    const now = (): unknown => Reflect.get(wrapped, name)
    if (typeof own === 'function') Object.defineProperty(client, name, { get: () => (now() === given ? own : now()) })
  }
}

/** Wraps an available space to refuse unknown options. */
export function availableWithNameChecks(space: AvailableSpace): AvailableSpace {
  const values = (target: AvailableValues): AvailableValues => ({
    ...check('space', target, VALUES),
    register: <T>(name: Bytes, codec?: Codec<T>) =>
      check('register', target.register(name, codec as Codec<T>), REGISTER as OptionTable<Register<T>>),
    counter: (name) => check('counter', target.counter(name), AVAILABLE_COUNTER),
    set: <T>(name: Bytes, codec?: Codec<T>) =>
      check('set', target.set(name, codec as Codec<T>), SET as OptionTable<AvailableSet<T>>),
  })
  return {
    ...check('space', space, { replicationLag: [0, CALL], watch: VALUES.watch }),
    ...values(space),
    map: (name) => values(space.map(name)),
    deviceToken(options) {
      refuseUnknownOptions('space.deviceToken', options, DEVICE_TOKEN)
      return space.deviceToken(options)
    },
  }
}

/** Wraps a sharded space to refuse unknown options. */
export function shardedWithNameChecks(space: ShardedSpace, directCalls: DirectCalls): ShardedSpace {
  const snapshot = <T>(target: ShardedSnapshot<T>): ShardedSnapshot<T> => {
    const checked = check('snapshot', target, SNAPSHOT as OptionTable<ShardedSnapshot<T>>)
    return { ...checked, with: (options) => snapshot(checked.with(options)) }
  }
  const view = <T>(target: ShardedSpace<T>): ShardedView<T> => {
    const checked = check('space', target, SHARDED_SPACE as OptionTable<ShardedSpace<T>>)
    const op = check(
      'space.op',
      withoutOptions('space.op', directCalls.tracking(target.op), { get: 1 }),
      OPERATIONS as OptionTable<Operations<T>>,
    )
    return {
      ...checked,
      op,
      with: (options) => view(checked.with(options)),
      snapshot: async (options) => snapshot(await checked.snapshot(options)),
    }
  }
  return view(space)
}

/** Refuses unknown options of `Skein.connect`. */
export function checkClientOptions(options: ClientOptions): void {
  refuseUnknownOptions('Skein.connect', options, CLIENT_OPTIONS)
  checkTlsOptions(options.tls)
  const { auth, hedgeReads } = options
  if (auth !== undefined) refuseUnknownOptions('auth', auth, { username: true, password: true, token: true })
  if (typeof hedgeReads === 'object') refuseUnknownOptions('hedgeReads', hedgeReads, { afterMs: true })
}

/** Refuses unknown `tls` options: with a misspelt CA or restriction, the wrong certificates would be accepted. */
export function checkTlsOptions(tls: TlsOptions | undefined): void {
  refuseUnknownOptions('tls', tls ?? {}, TLS)
  refuseUnknownOptions('tls.files', tls?.files ?? {}, TLS_FILES)
}
