/**
 * The bank and list-append workloads across shards, with splits and coordinators that die. Every `getMany`, snapshot and
 * backup has the bank's total, the lists are strictly serializable, and no intent survives healing.
 */
import { codecs, connectClient, type Client, type ShardedSpace } from '../../client/index.ts'
import { isShardedKey, saveShardedSpace, shardedSpacesIn } from '../../ops/backup/formats/index.ts'
import { verifiedChunks } from '../../ops/backup/index.ts'
import { SkeinError, text } from '../../platform/base/index.ts'
import type { BackupPair } from '../../protocol/wire/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { checkRecord, createRecord, type Record } from './history-recorder.ts'
import { commitSteps, stepsOf } from './list-append.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'
import { awaitSplits, splitRandomShard } from './sharding-splits.ts'
import { drawWithSpaces } from './space-plan.ts'

const SPACE = 'ledger'
const SPLIT_KEYS: readonly string[] = ['f/', 'p/']
const OWNERS = ['ann', 'bob', 'eve', 'fay', 'joe', 'max', 'pat', 'sue', 'val', 'zoe'] as const
const ACCOUNTS: readonly string[] = OWNERS.map((owner) => `${owner}/balance`)
const ACROSS = { acrossPartitions: true } as const
const SHAPE = { servers: 5, clients: 6 } as const
const RETRY_MS = 100
/** The steps of a transaction on two shards: `begin`, `prepare` and `commit`. */
const STEPS = 3
const MAX_KILL_DELAY_MS = 2
const DYING_TIMEOUT_MS = 3_000
const SERVER = { replaceAfterMs: 2_000, tuning: { givenKeptMs: 2_500 } } as const
const QUOTA_BYTES = 300_000
/** Under the partition key of an account and a list, so that no split relieves their shard. */
const BALLAST = 'val/ballast/'
const BALLAST_BYTES = 30_000

const hasSmallQuota = (seed: number): boolean => seed % 4 === 3

type State = {
  readonly stage: Stage
  /** Whether clients fill a shard to its quota. */
  readonly fills: boolean
  readonly lists: Record
  readonly problems: string[]
  readonly tally: { transfers: number; deaths: number; reads: number; snapshots: number; backups: number; full: number }
}

/** An account starts at 0 and may be overdrawn, so the total is always 0. */
const accountsOf = (client: Client): ShardedSpace<number> =>
  client.space(SPACE, { kind: 'sharded' }).with({ codec: codecs.json<number>() })

export const CROSS_SHARD_KEYS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'cross-shard',
  summary: 'transactions, snapshots and backups across shards, with clients that die: atomic and strictly serializable',
  begin: (stage) => ({
    stage,
    fills: false,
    lists: createRecord(),
    problems: [],
    tally: { transfers: 0, deaths: 0, reads: 0, snapshots: 0, backups: 0, full: 0 },
  }),
  async prepare(client, _state, sleep) {
    // Creation fails until every server is reachable.
    for (; ; await sleep(RETRY_MS)) {
      const error = await client.spaces.createSharded(SPACE, { splits: SPLIT_KEYS }).then(() => undefined, passOver)
      if (error === undefined || error.code === 'space-exists') return
    }
  },
  async act(turn, state) {
    const { client, id } = turn
    const kind = turn.fraction(21)
    if (kind < 0.02) return splitRandomShard(turn, SPACE)
    if (kind < 0.04) return transferAndDie(turn, state)
    if (kind < 0.4) return transfer(turn, client, state)
    if (kind < 0.45) return rewrite(turn)
    if (kind < 0.55) return checkRead(client, state, id)
    if (kind < 0.67) return checkSnapshot(client, state, id)
    if (kind < 0.7) return checkBackup(client, state, id)
    if (kind < 0.78 && state.fills) return addBallast(turn, state)
    return append(turn, state)
  },
  async settle(client, state, sleep) {
    const { stage, problems } = state
    if (state.fills) await accountsOf(client).deleteRange({ prefix: BALLAST })
    problems.push(...(await awaitSplits(client, SPACE, () => stage.simulation.nowMs, sleep)))
    // A snapshot waits for all intents, so it fails if one is never resolved.
    await checkSnapshot(client, state, 'settle')
    await checkRead(client, state, 'settle')
    await checkBackup(client, state, 'settle')
  },
  lines: ({ lists }) => lists.lines,
  tally: ({ tally }) => tally,
  check: ({ lists, problems }) => [...problems, ...checkRecord('serializable', lists, 'append', { strict: true })],
}

function passOver(error: unknown): SkeinError {
  if (!(error instanceof SkeinError)) throw error
  return error
}

async function transfer({ integer }: OperationContext, client: Client, { tally }: State): Promise<void> {
  const accounts = accountsOf(client)
  const first = integer(1, ACCOUNTS.length)
  const from = ACCOUNTS[first] as string
  const to = ACCOUNTS[(first + 1 + integer(2, ACCOUNTS.length - 1)) % ACCOUNTS.length] as string
  const [payer, payee] = await Promise.all([accounts.get(from), accounts.get(to)])
  const amount = 1 + integer(3, 50)
  const { op, when } = accounts
  const { succeeded } = await accounts
    .txn(ACROSS)
    .if(when(from).unchangedSince(payer), when(to).unchangedSince(payee))
    .do(op.put(from, (payer?.value ?? 0) - amount), op.put(to, (payee?.value ?? 0) + amount))
    .commit()
  if (succeeded) tally.transfers++
}

/** Kills the coordinator after one of its steps, with the next one unsent, in flight or applied. */
async function transferAndDie(turn: OperationContext, state: State): Promise<void> {
  const { simulation, cluster, access } = state.stage
  const process = simulation.process(`${turn.id.replace(/-\d+$/, '')}-dying`)
  let stepsLeft = 1 + turn.integer(4, STEPS)
  await new Promise<void>((resolve, reject) => {
    const client = connectClient(process.world, {
      ...access,
      endpoints: cluster.endpoints,
      timeoutMs: DYING_TIMEOUT_MS,
      onCall({ method }) {
        if (!method.endsWith('Shards/Step') || --stepsLeft !== 0) return
        state.tally.deaths++
        simulation.at(simulation.nowMs + turn.fraction(5) ** 2 * MAX_KILL_DELAY_MS, () => resolve())
      },
    })
    transfer(turn, client, state)
      .catch(passOver)
      .then(() => resolve(), reject)
  })
  process.crash({ keepWrites: true, silent: turn.fraction(6) < 0.5 })
  process.restart()
}

/** The calls of a client that knows nothing of intents. If they passed a lock, they would undo half a transfer. */
async function rewrite({ client, integer }: OperationContext): Promise<void> {
  await accountsOf(client).update(ACCOUNTS[integer(1, ACCOUNTS.length)] as string, (balance = 0) => balance)
}

async function addBallast({ client, id }: OperationContext, { tally }: State): Promise<void> {
  const space = client.space(SPACE, { kind: 'sharded' })
  const error = await space
    .put(BALLAST + id, 'x'.repeat(BALLAST_BYTES), { timeoutMs: 1_000 })
    .then(() => undefined, passOver)
  if (error?.code === 'folder-full' || error?.code === 'part-full') tally.full++
}

async function append(turn: OperationContext, { lists }: State): Promise<void> {
  const space = turn.client.space(SPACE, { kind: 'sharded' }).with({ codec: codecs.json<readonly number[]>() })
  const steps = stepsOf(turn, (round, list) => `${OWNERS[4 * list]}/list/${round}`)
  await lists.run({ process: turn.id, f: 'txn', value: steps }, async () =>
    commitSteps(space, space.txn(ACROSS), steps),
  )
}

function checkTotal({ problems }: State, what: string, balances: readonly number[]): void {
  const total = balances.reduce((sum, balance) => sum + balance, 0)
  if (total !== 0) problems.push(`sum: ${what} has the balances ${balances.join(', ')}, whose total is ${total}`)
}

async function checkRead(client: Client, state: State, by: string): Promise<void> {
  const entries = await accountsOf(client).getMany(ACCOUNTS, ACROSS)
  checkTotal(
    state,
    `the getMany of ${by}`,
    entries.map((entry) => entry?.value ?? 0),
  )
  state.tally.reads++
}

const isAccount = (key: string): boolean => key.endsWith('/balance')

async function checkSnapshot(client: Client, state: State, by: string): Promise<void> {
  const snapshot = await accountsOf(client).snapshot()
  const entries = await snapshot
    .scan()
    .all()
    .finally(() => void snapshot.close())
  checkTotal(
    state,
    `the snapshot of ${by}`,
    entries.flatMap((entry) => (isAccount(entry.key) ? [entry.value] : [])),
  )
  state.tally.snapshots++
}

async function checkBackup(client: Client, state: State, by: string): Promise<void> {
  const { world } = state.stage.simulation.process('settle')
  const shards = shardedSpacesIn(await client.spaces.list()).get(SPACE) ?? []
  const balances: number[] = []
  const warnings: string[] = []
  const onPairs = (pairs: readonly BackupPair[]): void => {
    for (const { key, value } of pairs.filter(isShardedKey))
      if (isAccount(text(key))) balances.push(Number(text(value)))
  }
  const saved = saveShardedSpace(world, client, SPACE, shards, (warning) => void warnings.push(warning))
  const chunks = verifiedChunks({ world }, saved, { onPairs })
  while ((await chunks.next()).done !== true);
  if (warnings.length > 0) return
  checkTotal(state, `the backup of ${by}`, balances)
  state.tally.backups++
}

const drawn = scenarioFrom({
  ...CROSS_SHARD_KEYS,
  server: (seed) => ({ ...SERVER, ...(hasSmallQuota(seed) && { quotaBytes: QUOTA_BYTES }) }),
  begin: (stage) => ({ ...CROSS_SHARD_KEYS.begin(stage), fills: hasSmallQuota(stage.seed) }),
})

export const CROSS_SHARD: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { ...SHAPE, ...changes }),
}
