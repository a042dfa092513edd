/**
 * Sharded space scenario, with concurrent splits. Per partition key, registers are linearizable and bank transfers keep
 * their total. Across shards, scans return each permanent key once and in order, and watches deliver each key's changes
 * once and in order, also after resuming. Some seeds also run the workload of `sharded-indexes.ts`, in a second space.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, type Client, type ShardedSpace } from '../../client/index.ts'
import type { ScenarioHooks, Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { createRecord, checkRecord, type Record } from './history-recorder.ts'
import { useRegister } from './register.ts'
import { scenarioFrom, startTemplate, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'
import { SHARDED_INDEX_KEYS } from './sharded-indexes.ts'
import { drawWithSpaces } from './space-plan.ts'
import { splitRandomShard, awaitSplits } from './sharding-splits.ts'
import { createShardedWatcher, type ShardedWatcher, type WatcherOptions } from './sharding-watcher.ts'

const SERVERS = 5
export const SHARDED_SPACE = 'users'
const SPLIT_KEYS: readonly string[] = ['f/', 'p/', 'q']
/** Partition keys on both sides of the initial split points. */
const PARTITION_KEYS = ['a/', 'e/', 'f/', 'o/', 'p/', 'z/'] as const
const OWNERS = ['ann', 'bob', 'eve', 'joe'] as const
const EACH = 100
/**
 * Twice the usual number of clients: the five Raft groups dominate the simulation's cost, so the extra coverage is
 * almost free.
 */
const CLIENTS = 8
/** Fraction of operations that split a shard. */
const SPLIT_FRACTION = 0.01
/** Operations per client on each register. More make the linearizability check slower. */
const ROUND = 5
/** Downtime after which a server's replicas are re-created elsewhere. */
const REPLACE_AFTER_MS = 2_000
/** Auto-split threshold, low enough that shards with two partition keys split. */
const SPLIT_BYTES = 400
/** How long a parent shard keeps the keys it handed to its child: short, so that they are deleted during the run. */
const GIVEN_KEPT_MS = 2_500
const RETRY_MS = 100
const INDEXES_CHANCE = 0.5
const INDEX_CLIENTS = 4
/** Three watchers: one local, one distant, one slow. */
const WATCHERS: readonly WatcherOptions[] = [
  { name: 'witness', batches: 40 },
  { name: 'far-witness', addedMs: 400, batches: 40 },
  { name: 'slow-witness', pauseMs: 200, batches: 4 },
]

type State = {
  readonly stage: Stage
  readonly registers: Record
  readonly witnesses: readonly ShardedWatcher[]
  readonly problems: string[]
}

const usersOf = (client: Client): ShardedSpace<number> =>
  client.space(SHARDED_SPACE, { kind: 'sharded' }).with({ codec: codecs.json<number>() })

export const SHARDED_KEYS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'sharding',
  summary:
    'one space in several shards: partition keys are linearizable, and scans and watches miss nothing and repeat nothing',
  server: { replaceAfterMs: REPLACE_AFTER_MS, tuning: { givenKeptMs: GIVEN_KEPT_MS, cutBytes: SPLIT_BYTES } },
  begin: (stage) => ({
    stage,
    registers: createRecord(),
    witnesses: WATCHERS.map((place) => createShardedWatcher(stage, SHARDED_SPACE, place)),
    problems: [],
  }),
  async prepare(client, { witnesses }, sleep) {
    await createShardedSpace(client, sleep)
    const users = usersOf(client)
    for (const partitionKey of PARTITION_KEYS) {
      await users
        .txn()
        .do(...OWNERS.map((owner) => users.op.put(`${partitionKey}bank/${owner}`, EACH)))
        .commit()
    }
    for (const witness of witnesses) witness.begin()
  },
  async act(turn, { registers, problems }) {
    const users = usersOf(turn.client)
    const partitionKey = PARTITION_KEYS[turn.integer(20, PARTITION_KEYS.length)] ?? PARTITION_KEYS[0]
    const kind = turn.fraction(21)
    if (turn.fraction(22) < SPLIT_FRACTION) return splitRandomShard(turn, SHARDED_SPACE)
    if (kind < 0.5) return useRegister(turn, users, `${partitionKey}${Math.floor(turn.number / ROUND)}`, registers)
    if (kind < 0.7) return move(turn, users, partitionKey)
    if (kind < 0.85) return void problems.push(...(await balance(users, partitionKey, turn.id)))
    return void problems.push(...(await scan(users, turn.id)))
  },
  async settle(client, { stage, witnesses, problems }, sleep) {
    const users = usersOf(client)
    problems.push(...(await awaitSplits(client, SHARDED_SPACE, () => stage.simulation.nowMs, sleep)))
    for (const partitionKey of PARTITION_KEYS) problems.push(...(await balance(users, partitionKey, 'settle')))
    problems.push(...(await scan(users, 'settle')))
    for (const witness of witnesses) problems.push(...(await witness.end(users)))
  },
  lines: ({ registers }) => registers.lines,
  check: ({ registers, problems }) => [...checkRecord('linearizable', registers, 'cas-register'), ...problems],
}

/**
 * Creates the sharded space with retries. It fails until every server is reachable, and an attempt with an unknown
 * outcome may have succeeded.
 */
async function createShardedSpace(client: Client, sleep: (ms: number) => Promise<void>): Promise<void> {
  for (;;) {
    try {
      await client.spaces.createSharded(SHARDED_SPACE, { splits: SPLIT_KEYS })
      return
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'space-exists') return
      await sleep(RETRY_MS)
    }
  }
}

async function move({ integer }: OperationContext, users: ShardedSpace<number>, partitionKey: string): Promise<void> {
  const first = integer(1, OWNERS.length)
  const from = `${partitionKey}bank/${OWNERS[first]}`
  const to = `${partitionKey}bank/${OWNERS[(first + 1 + integer(2, OWNERS.length - 1)) % OWNERS.length]}`
  const [payer, payee] = await users.getMany([from, to])
  const amount = 1 + integer(3, 50)
  if (payer === undefined || payee === undefined || payer.value < amount) return
  const { op, when } = users
  await users
    .txn()
    .if(when(from).unchangedSince(payer), when(to).unchangedSince(payee))
    .do(op.put(from, payer.value - amount), op.put(to, payee.value + amount))
    .commit()
}

async function balance(users: ShardedSpace<number>, partitionKey: string, by: string): Promise<readonly string[]> {
  const accounts = await users.getMany(OWNERS.map((owner) => `${partitionKey}bank/${owner}`))
  const balances = accounts.map((account) => account?.value ?? 0)
  const sum = balances.reduce((all, one) => all + one, 0)
  if (sum === OWNERS.length * EACH) return []
  return [`sum: ${by} saw ${balances.join(' + ')} = ${sum} under the partition key ${partitionKey}`]
}

/** Checks a cross-shard scan: keys ascend, and all accounts, which are never deleted, are present. */
async function scan(users: ShardedSpace<number>, by: string): Promise<readonly string[]> {
  const keys: string[] = []
  for await (const { key } of users.scan({ pageSize: 7 })) keys.push(key)
  const problems = keys.flatMap((key, at) => {
    const before = keys[at - 1]
    return before !== undefined && before >= key ? [`scan: ${by} read ${key} after ${before}`] : []
  })
  const found = new Set(keys)
  const lost = PARTITION_KEYS.flatMap((partitionKey) => OWNERS.map((owner) => `${partitionKey}bank/${owner}`)).filter(
    (key) => !found.has(key),
  )
  return lost.length === 0 ? problems : [...problems, `scan: ${by} did not read ${lost.join(', ')}`]
}

/** Lower seeds, which tests and mutants name, have no indexes. */
export const FIRST_SEED_WITH_INDEXES = 1_000

export const hasIndexes = (seed: number): boolean =>
  seed >= FIRST_SEED_WITH_INDEXES && drawsOf(seed, 'sharding', 'indexes').fraction(0) < INDEXES_CHANCE

function withIndexes(stage: Stage, keys: ScenarioHooks): ScenarioHooks {
  if (!hasIndexes(stage.seed)) return keys
  const indexes = startTemplate(SHARDED_INDEX_KEYS, stage, INDEX_CLIENTS, SHARDED_INDEX_KEYS.name)
  return {
    ...keys,
    clients: { ...keys.clients, ...indexes.clients },
    settle: async (members) => void (await Promise.all([keys.settle?.(members), indexes.settle?.(members)])),
    check() {
      const [first, second] = [keys.check(), indexes.check()]
      return { ...first, tally: second.tally ?? {}, problems: [first, second].flatMap(({ problems = [] }) => problems) }
    },
  }
}

const drawn = scenarioFrom(SHARDED_KEYS, withIndexes)

export const SHARDING: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { servers: SERVERS, clients: CLIENTS, ...changes }),
}
