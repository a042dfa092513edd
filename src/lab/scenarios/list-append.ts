/**
 * List-append workload: multi-key transactions append to lists and read them. The reads reveal the order of appends,
 * and the checker looks for dependency cycles, which isolation anomalies are. Source: Alvaro and Kingsbury, Elle (VLDB
 * 2020).
 */
import { codecs, type Transaction, type TransactionFunction, type Tx, type View } from '../../client/index.ts'
import { createRecord, checkRecord, type Record } from './history-recorder.ts'
import type { ScenarioTemplate, OperationContext } from './scenario-template.ts'

/** How many list keys the transactions use at a time. */
const KEYS = 3
/** Transactions per client before switching to new keys, to keep lists short. */
const EACH = 12
const MAX_STEPS = 4
const MAX_CLIENTS = 1_000
/** The share of operations that use transaction functions. */
const TRANSACT_CHANCE = 0.3

export type AppendStep = readonly ['append', string, number] | readonly ['r', string, readonly number[] | null]

export const APPEND: ScenarioTemplate<Record> = {
  name: 'append',
  summary: 'transactions that append to lists and read them, across keys: strictly serializable, without a cycle',
  begin: createRecord,
  act(turn, record) {
    const lists = turn.client.with({ codec: codecs.json<readonly number[]>() })
    const steps = stepsOf(turn, (round, list) => `append/${round}/${list}`)
    if (usesTransact(turn))
      return transactSteps(record, turn.id, steps, {
        lists,
        transact: async (body) => lists.transact(body),
        readsRanges: turn.fraction(23) < 0.3,
      })
    return record.run({ process: turn.id, f: 'txn', value: steps }, async () => commitSteps(lists, lists.txn(), steps))
  },
  async settle(client, record) {
    const lists = client.with<readonly number[]>({})
    await transactSteps(record, 'settle', lastSteps(['append/0/0', 'append/0/1']), {
      lists,
      transact: async (body) => lists.transact(body),
      readsRanges: false,
    })
  },
  lines: ({ lines }) => lines,
  check: (record) => checkRecord('serializable', record, 'append', { strict: true }),
}

/**
 * Returns a list element unique within the run. The operation id's two numbers are encoded separately, or `client2-17`
 * and `client21-7` would collide.
 */
export function elementOf(id: string, step: number): number {
  const [client = 0, number = 0] = (id.match(/\d+/g) ?? []).map(Number)
  return (number * MAX_CLIENTS + client) * MAX_STEPS + step
}

export function stepsOf(
  { id, number, integer, fraction }: OperationContext,
  keyOf: (round: number, list: number) => string,
): readonly AppendStep[] {
  const round = Math.floor(number / EACH)
  return Array.from({ length: 1 + integer(0, MAX_STEPS) }, (_, i) => {
    const key = keyOf(round, integer(1 + i, KEYS))
    return fraction(10 + i) < 0.5 ? ['r', key, null] : ['append', key, elementOf(id, i)]
  })
}

/** Optimistic transaction: reads the lists and commits only if they are unchanged. Returns undefined on conflict. */
export async function commitSteps(
  lists: Pick<View<readonly number[]>, 'get' | 'when' | 'op'>,
  txn: Transaction,
  steps: readonly AppendStep[],
): Promise<readonly AppendStep[] | undefined> {
  const keys = [...new Set(steps.map(([, key]) => key))]
  const entries = await Promise.all(keys.map((key) => lists.get(key)))
  const now = new Map(keys.map((key, i) => [key, entries[i]?.value ?? []]))
  const written = new Set<string>()
  const done = steps.map((step): AppendStep => {
    const [type, key, value] = step
    const list = now.get(key) ?? []
    if (type === 'r') return ['r', key, list]
    now.set(key, [...list, value])
    written.add(key)
    return step
  })
  const unchanged = entries.map((entry, i) => {
    const is = lists.when(keys[i] as string)
    return entry === undefined ? is.missing() : is.unchangedSince(entry)
  })
  const puts = [...written].map((key) => lists.op.put(key, now.get(key) ?? []))
  const { succeeded } = await txn
    .if(...unchanged)
    .do(...puts)
    .commit()
  return succeeded ? done : undefined
}

export const usesTransact = ({ fraction }: OperationContext): boolean => fraction(22) < TRANSACT_CHANCE

/** For after the faults, so that every run commits transaction functions. No client's elements are this small. */
export const lastSteps = (keys: readonly string[]): readonly AppendStep[] =>
  keys.flatMap((key, i): AppendStep[] => [
    ['append', key, 1 + i],
    ['r', key, null],
  ])

type Transactor = {
  readonly lists: Pick<View<readonly number[]>, 'op'>
  readonly transact: <R>(body: TransactionFunction<R>) => Promise<R>
  readonly readsRanges: boolean
}

/** Runs the steps and their mirror image as two concurrent functions of one client, which must take turns. */
export async function transactSteps(
  record: Record,
  id: string,
  steps: readonly AppendStep[],
  transactor: Transactor,
): Promise<void> {
  const mirrored = steps
    .toReversed()
    .map((step): AppendStep => (step[0] === 'r' ? step : ['append', step[1], -step[2]]))
  const outcomes = await Promise.allSettled(
    [steps, mirrored].map(async (value, i) =>
      record.run({ process: `${id}/${i}`, f: 'txn', value }, async () =>
        transactor.transact(async (tx) => runSteps(tx, transactor, value)),
      ),
    ),
  )
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

async function runSteps(
  tx: Tx,
  { lists, readsRanges }: Transactor,
  steps: readonly AppendStep[],
): Promise<readonly AppendStep[]> {
  const done: AppendStep[] = []
  for (const step of steps) {
    const [type, key, element] = step
    const found = readsRanges
      ? (await tx.range(lists, { from: key, to: `${key}/` }))[0]?.value
      : await tx.get(lists, key)
    if (type === 'append') tx.do(lists.op.put(key, [...(found ?? []), element]))
    done.push(type === 'r' ? ['r', key, found ?? []] : step)
  }
  return done
}
