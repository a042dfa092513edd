/**
 * The bank and list-append workloads across shards, with splits and coordinators that die. Every `getMany`, snapshot and
 * backup has the bank's total, also once restored, the lists are strictly serializable, and no intent survives healing.
 * A backup without a snapshot records that it is torn, and tears no partition key. A watch gets a receipt after its
 * transfer. Some clients are imperfect, and add a job to their transfer.
 */
import { codecs, connectClient, type Client, type ShardedSpace } from '../../client/index.ts'
import { isShardedKey, saveShardedSpace, shardedSpacesIn, tearIn } from '../../ops/backup/formats/index.ts'
import { verifiedChunks } from '../../ops/backup/index.ts'
import { restoreOneSpace } from '../../ops/restore/index.ts'
import { SkeinError, text } from '../../platform/base/index.ts'
import type { BackupHeader, BackupPair } from '../../protocol/wire/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { restoreFromFile } from './backup-commands.ts'
import { checkRecord, createRecord, type Record } from './history-recorder.ts'
import { connectImperfect } from './imperfect-client.ts'
import { LedgerWatcher, RECEIPT_KEY, TRANSFER_KEY } from './ledger-watcher.ts'
import { commitSteps, lastSteps, stepsOf, transactSteps, usesTransact, type AppendStep } from './list-append.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'
import { awaitSplits, splitRandomShard } from './sharding-splits.ts'
import { drawWithSpaces } from './space-plan.ts'

const SPACE = 'ledger'
const RESTORED_SPACE = 'ledger-restored'
const SPLIT_KEYS: readonly string[] = ['f/', 'p/']
const OWNERS = ['ann', 'bob', 'eve', 'fay', 'joe', 'max', 'pat', 'sue', 'val', 'zoe'] as const
const ACCOUNTS: readonly string[] = OWNERS.map((owner) => `${owner}/balance`)
const ACROSS = { acrossPartitions: true } as const
const SHAPE = { servers: 5, clients: 6 } as const
const RETRY_MS = 100
const SCAN_PAUSE_MS = 10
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

/** `crossings` are the transfers whose accounts are certain to be in two shards. */
type Counter = 'transfers' | 'crossings' | 'deaths' | 'reads' | 'snapshots' | 'backups' | 'torn' | 'refused' | 'full'

/** The values of balances and statements, by key. */
type Books = ReadonlyMap<string, number>

type State = {
  readonly stage: Stage
  /** Whether clients fill a shard to its quota. */
  readonly fills: boolean
  /** False in `mixed`, which has its own restores. Alone, a transfer also writes each balance to a statement. */
  readonly isAlone: boolean
  /** The latest backup from a snapshot that is small enough to restore. */
  backup: { readonly chunks: readonly Uint8Array[]; readonly books: Books } | undefined
  readonly lists: Record
  readonly watcher: LedgerWatcher
  readonly problems: string[]
  readonly tally: { [name in Counter]: number }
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
    isAlone: false,
    backup: undefined,
    lists: createRecord(),
    watcher: new LedgerWatcher(stage),
    problems: [],
    tally: { transfers: 0, crossings: 0, deaths: 0, reads: 0, snapshots: 0, backups: 0, torn: 0, refused: 0, full: 0 },
  }),
  async prepare(client, { watcher }, sleep) {
    // Creation fails until every server is reachable.
    for (; ; await sleep(RETRY_MS)) {
      const error = await client.spaces.createSharded(SPACE, { splits: SPLIT_KEYS }).then(() => undefined, passOver)
      if (error === undefined || error.code === 'space-exists') return watcher.start(SPACE)
    }
  },
  async act(turn, state) {
    const { client, id } = turn
    const kind = turn.fraction(21)
    if (kind < 0.02) return splitRandomShard(turn, SPACE)
    if (kind < 0.04) return transferAndDie(turn, state)
    if (kind < 0.09) return transferImperfectly(turn, state)
    if (kind < 0.4) return transfer(turn, client, state)
    if (kind < 0.45) return rewrite(turn)
    if (kind < 0.55) return checkRead(client, state, id)
    if (kind < 0.67) return checkSnapshot(client, state, id)
    if (kind < 0.7) return checkBackup(client, state, id)
    if (kind < 0.78 && state.fills) return addBallast(turn, state)
    if (kind > 0.96 && state.isAlone) return checkScan(turn, state)
    return append(turn, state)
  },
  async settle(client, state, sleep) {
    const { stage, problems } = state
    state.watcher.stop()
    if (state.fills) await accountsOf(client).deleteRange({ prefix: BALLAST })
    problems.push(...(await awaitSplits(client, SPACE, () => stage.simulation.nowMs, sleep)))
    // A snapshot waits for all intents, so it fails if one is never resolved.
    await checkSnapshot(client, state, 'settle')
    await checkRead(client, state, 'settle')
    await appendInFunctions(client, state.lists, 'settle', lastSteps(['ann/list/0', 'joe/list/0']))
    const backupUnderFaults = state.backup
    await checkBackup(client, state, 'settle')
    if (!state.isAlone) return
    await checkRestore(client, state, backupUnderFaults ?? state.backup)
    // Faults can last for a whole run.
    if (state.tally.crossings === 0)
      await move(client, state, { id: 'last', from: 'ann/balance', to: 'zoe/balance', amount: 1 })
    if (state.tally.crossings === 0) problems.push('coverage: no transaction across shards has committed')
  },
  lines: ({ lists }) => lists.lines,
  tally: ({ tally, watcher }) => ({ ...tally, receipts: watcher.checked }),
  check: ({ lists, problems, watcher }) => [
    ...problems,
    ...watcher.problems,
    ...checkRecord('serializable', lists, 'append', { strict: true }),
  ],
}

function passOver(error: unknown): SkeinError {
  if (!(error instanceof SkeinError)) throw error
  return error
}

async function transfer({ id, integer }: OperationContext, client: Client, state: State): Promise<void> {
  const first = integer(1, ACCOUNTS.length)
  const from = ACCOUNTS[first] as string
  const to = ACCOUNTS[(first + 1 + integer(2, ACCOUNTS.length - 1)) % ACCOUNTS.length] as string
  return move(client, state, { id, from, to, amount: 1 + integer(3, 50) })
}

/** A sharded space has no queues, so a transaction with a job must not commit. */
async function transferImperfectly(turn: OperationContext, state: State): Promise<void> {
  const client = connectImperfect(state.stage, `${turn.id.replace(/-\d+$/, '')}-imperfect`, (item) =>
    turn.fraction(10 + item),
  )
  try {
    if (turn.fraction(4) < 0.7) return await transfer(turn, client, state)
    const error = await accountsOf(client)
      .txn(ACROSS)
      .do(accountsOf(client).op.delete('ann/reminder'), client.queue('reminders').op.push(turn.id))
      .commit()
      .then(() => undefined, passOver)
    if (error === undefined) state.problems.push(`job-lost: a sharded space has accepted the job ${turn.id}`)
    state.tally.refused++
  } finally {
    client.close()
  }
}

type Transfer = { readonly id: string; readonly from: string; readonly to: string; readonly amount: number }

const statementOf = (account: string): string => account.replace(/balance$/, 'statement')

async function move(
  client: Client,
  { tally, isAlone, watcher }: State,
  { id, from, to, amount }: Transfer,
): Promise<void> {
  const accounts = accountsOf(client)
  const [payer, payee] = await Promise.all([accounts.get(from), accounts.get(to)])
  const { op, when } = accounts
  const write = (account: string, balance: number) =>
    (isAlone ? [account, statementOf(account)] : [account]).map((key) => op.put(key, balance))
  const notes = client.space(SPACE, { kind: 'sharded' })
  const beside = (name: string): readonly string[] => [from, to].map((account) => account.replace(/balance$/, name))
  watcher.expect(id)
  const { succeeded } = await accounts
    .txn(ACROSS)
    .if(when(from).unchangedSince(payer), when(to).unchangedSince(payee))
    .do(
      ...write(from, (payer?.value ?? 0) - amount),
      ...write(to, (payee?.value ?? 0) + amount),
      ...beside(TRANSFER_KEY).map((key) => notes.op.put(key, id)),
    )
    .commit()
  if (!succeeded) return
  tally.transfers++
  if (SPLIT_KEYS.some((split) => from < split !== to < split)) tally.crossings++
  await Promise.all(beside(RECEIPT_KEY).map(async (key) => notes.put(key, id)))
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
  if (usesTransact(turn)) return appendInFunctions(turn.client, lists, turn.id, steps)
  return lists.run({ process: turn.id, f: 'txn', value: steps }, async () =>
    commitSteps(space, space.txn(ACROSS), steps),
  )
}

async function appendInFunctions(
  client: Client,
  record: Record,
  id: string,
  steps: readonly AppendStep[],
): Promise<void> {
  const lists = client.space(SPACE, { kind: 'sharded' }).with<readonly number[]>({})
  const acrossPartitions = new Set(steps.map(([, key]) => key)).size > 1
  await transactSteps(record, id, steps, {
    lists,
    transact: async (body) => lists.transact(body, { acrossPartitions }),
    readsRanges: !acrossPartitions && steps.length > 1,
  })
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

const isInBooks = (key: string): boolean => isAccount(key) || key.endsWith('/statement')

/** A transfer writes a balance and its statement together, under one partition key. */
function checkPartitions({ problems, isAlone }: State, what: string, books: Books): void {
  for (const account of isAlone ? ACCOUNTS : []) {
    const [balance, statement] = [books.get(account) ?? 0, books.get(statementOf(account)) ?? 0]
    if (balance !== statement) problems.push(`sum: ${what} has ${account} ${balance}, but the statement ${statement}`)
  }
}

/** Reads as a backup without a snapshot does, but in pages so small that splits and compactions interrupt it. */
async function checkScan({ client, id, sleep }: OperationContext, state: State): Promise<void> {
  const books = new Map<string, number>()
  for await (const entry of accountsOf(client).scan({ wholePartitions: true, pageSize: 3 })) {
    if (!isInBooks(entry.key)) continue
    books.set(entry.key, entry.value)
    await sleep(SCAN_PAUSE_MS)
  }
  checkPartitions(state, `the scan of ${id}`, books)
}

async function checkBackup(client: Client, state: State, by: string): Promise<void> {
  const { world } = state.stage.simulation.process('settle')
  const shards = shardedSpacesIn(await client.spaces.list()).get(SPACE) ?? []
  const books = new Map<string, number>()
  const found: { tear?: string | undefined } = {}
  const onPairs = (pairs: readonly BackupPair[], header: BackupHeader): void => {
    found.tear ??= tearIn(header, pairs)
    for (const pair of pairs.filter(isShardedKey)) {
      const key = text(pair.key.subarray(1))
      if (isInBooks(key)) books.set(key, Number(text(pair.value)))
    }
  }
  const saved = saveShardedSpace(world, client, SPACE, shards, () => undefined)
  const chunks: Uint8Array[] = []
  for await (const chunk of verifiedChunks({ world }, saved, { onPairs })) chunks.push(chunk)
  checkPartitions(state, `the backup of ${by}`, books)
  // The command exits with 8 for such a file, and no prune lets it replace another.
  if (found.tear !== undefined) return void state.tally.torn++
  const balances = ACCOUNTS.map((account) => books.get(account) ?? 0)
  checkTotal(state, `the backup of ${by}`, balances)
  state.tally.backups++
  const sizeBytes = chunks.reduce((sum, { length }) => sum + length, 0)
  if (sizeBytes < QUOTA_BYTES / 2) state.backup = { chunks, books }
  return undefined
}

/** Restores a backup into a new space, which must then have the backup's books. */
async function checkRestore(client: Client, { stage, problems }: State, backup: State['backup']): Promise<void> {
  if (backup === undefined) return void problems.push('coverage: no backup had a snapshot')
  const { world } = stage.simulation.process('settle')
  const options = { ...stage.access, endpoints: stage.cluster.endpoints }
  await restoreOneSpace(restoreFromFile({ world, client, options }, backup.chunks), RESTORED_SPACE)
  const entries = await client.space(RESTORED_SPACE, { kind: 'sharded' }).scan().all()
  const restored = entries.filter(({ key }) => isInBooks(key)).map(({ key, value }) => `${key} ${value}`)
  const saved = Array.from(backup.books, ([key, value]) => `${key} ${value}`)
  if (restored.join() === saved.join()) return undefined
  return void problems.push(`sum: the backup has ${saved.join(', ')}, but its restore has ${restored.join(', ')}`)
}

const drawn = scenarioFrom({
  ...CROSS_SHARD_KEYS,
  server: (seed) => ({ ...SERVER, ...(hasSmallQuota(seed) && { quotaBytes: QUOTA_BYTES }) }),
  begin: (stage) => ({ ...CROSS_SHARD_KEYS.begin(stage), fills: hasSmallQuota(stage.seed), isAlone: true }),
})

export const CROSS_SHARD: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { ...SHAPE, ...changes }),
}
