/**
 * `job.map`. The children share an id prefix, and every way in which a job ends deletes its `about/ID`. So the parent
 * waits until none is left under that prefix. The last child wakes it, and a poll covers children that could not.
 */
import { crc32, invariant, messageOf, refuse, utf8 } from '../../../platform/base/index.ts'
import { COMPARE_RESULT } from '../../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import { prefixEnd } from '../../base/bytes.ts'
import { footprintOf } from '../../keys/footprint.ts'
import { compareOf } from '../../keys/messages.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import { failureIn } from '../job-failure.ts'
import { RETRY_OPTIONS, type JobMetadata } from '../job-metadata.ts'
import { derivedNonce } from '../job-nonce.ts'
import { keyIn, recordsOf, type Records } from '../key-layout.ts'
import { NONCE, PARENT, type PushTimes } from '../producer/push-options.ts'
import { MAX_RESULT_BYTES, type StoredResult } from '../results.ts'
import { dropCollectedResults } from '../state/runs.ts'
import { exists } from '../state/transition.ts'
import { optionsOf } from './arguments.ts'
import { CHANGE_OPTIONS, checkChange, diverged, type CodeChange } from './divergence.ts'
import { mistake } from './errors.ts'
import { completedRecord, finished, nowMsOf, type Execution, type StepPlan, type Progress } from './execution.ts'
import { childPrefix, stepLabel, type StepRecord } from './format.ts'
import { Withheld } from './journal.ts'
import { occurrenceAt, undated } from './occurrence.ts'
import { resultTooLarge } from './result.ts'
import type { ChildOutcome, ChildQueue, MapOptions } from './types.ts'

/** The property of a `JobQueue` that has its `Records`. */
export const QUEUE_RECORDS: unique symbol = Symbol.for('skein.queueRecords')

const MAX_CHILDREN = 10_000
const PUSHES_PER_CHECKPOINT = 50
const BYTES_PER_CHECKPOINT = 262_144
const POLL_MS = 60_000
/** Results expire in case their parent is gone. One that still waits copies them long before. */
const KEEP_RESULT = '30d'
const SAVE_MS = 86_400_000
/** The more children fail, the shorter their messages, so that all fit one checkpoint. A dead child has the whole. */
const ERROR_LENGTH = { least: 24, most: 1_000, total: 131_072 } as const
const MISSING = { error: 'the child was cancelled or deleted, or its result has expired' } as const
const PUSH_OPTIONS: readonly (keyof MapOptions<unknown>)[] = [
  ...RETRY_OPTIONS,
  'backoff',
  'maxBackoff',
  'timeLimit',
  'delay',
  'delayMs',
  'at',
  'priority',
  'front',
  'group',
  'keepResult',
]

type MapChildren = NonNullable<StepRecord['children']>
type Outcomes = readonly ChildOutcome<unknown>[]
type SavedOutcomes = readonly (ChildOutcome<unknown> | null)[]
type Mapping<T> = {
  readonly queue: ChildQueue<T, never>
  readonly records: Records
  readonly values: readonly T[]
  readonly options: MapOptions<T>
  readonly digest: number
}

export function planMap<T>(
  queue: ChildQueue<T, never>,
  values: readonly T[],
  given: (MapOptions<T> & CodeChange) | undefined,
): StepPlan {
  const records = (queue as { readonly [QUEUE_RECORDS]?: Records } | undefined)?.[QUEUE_RECORDS]
  if (records === undefined || !Array.isArray(values))
    refuse('invalid-request', 'job.map takes a name, a queue from client.queue, and an array of values')
  if (values.length > MAX_CHILDREN)
    throw mistake(`job.map takes up to ${MAX_CHILDREN} values, not ${values.length}`, 'Give each child several values.')
  const { was, ifPassed, ...options } = optionsOf('job.map', given, [...PUSH_OPTIONS, ...CHANGE_OPTIONS, 'each'])
  if (ifPassed === 'skip') refuse('invalid-request', 'job.map cannot be skipped, because it resolves with outcomes')
  const mapping: Mapping<T> = { queue, records, values: Array.from<T>(values), options, digest: digestOf(values) }
  return {
    kind: 'map',
    ...checkChange({ was, ifPassed }),
    compare: (name, { children }) => children && checkValues(name, children, mapping),
    execute: async (execution) => collect(execution, await pushChildren(execution, mapping)),
  }
}

function digestOf(values: readonly unknown[]): number {
  try {
    return crc32(utf8(JSON.stringify(values)))
  } catch {
    // The queue's codec need not be JSON.
    return 0
  }
}

/** Outcomes are matched to values by their index. A map of 0.9.0 has no digest, and has been allowed to differ. */
function checkValues<T>(name: string, stored: MapChildren, { records, values, digest }: Mapping<T>): void {
  const isPushing = stored.pushed < stored.count
  const hasOtherCount = stored.count !== values.length
  if ((hasOtherCount && (isPushing || stored.digest !== undefined)) || (isPushing && stored.queue !== records.name))
    throw mistake(
      `the map ${name} has other values or another queue than when it began`,
      'Compute its values in a step.',
    )
  if ((stored.digest ?? digest) !== digest)
    throw diverged(`the map ${name} has other values than its children have got`, 'Compute its values in a step.')
}

async function pushChildren<T>(execution: Execution, mapping: Mapping<T>): Promise<MapChildren> {
  const { journal, name, record } = execution
  const { records, values, digest } = mapping
  const prefix = childPrefix(journal.run, name, record.generation)
  const children = record.children ?? { queue: records.name, prefix, count: values.length, pushed: 0, digest }
  if (children.pushed === children.count) return children
  let { pushed } = children
  for (const pushes of inChunks(pushesOf(execution, mapping, children.prefix).slice(pushed))) {
    if (execution.signal.aborted) throw new Withheld()
    pushed += pushes.length
    await journal.write(name, { ...record, state: 'waiting', children: { ...children, pushed } }, pushes)
  }
  // A child that was never pushed would pass for a cancelled one.
  invariant(pushed === children.count, 'map-pushes-each-child')
  return { ...children, pushed }
}

/** All are checked before the first is sent. */
function pushesOf<T>(
  { attempt, journal, name, record }: Execution,
  { queue, records, values, options }: Mapping<T>,
  prefix: string,
): readonly Operation<unknown>[] {
  const { session, claim } = attempt
  const { each, ...shared } = options
  const parent = { queue: session.records.name, id: claim.job.key }
  const isOrdered = records.name === parent.queue && session.settings.groups?.concurrency === 1
  try {
    if (records.space !== session.records.space) throw new Error('their queue is in another space')
    return values.map((value, i) => {
      const own = optionsOf('job.map’s each', each?.(value, i), PUSH_OPTIONS)
      const push = { ...shared, ...own, keepResult: KEEP_RESULT, id: `${prefix}${i}`, [PARENT]: parent } as const
      if (isOrdered && push.group !== undefined && push.group === claim.about?.value.group)
        throw new Error(`they would wait for ever behind their parent in the ordered group ${push.group}`)
      const nonce = derivedNonce(['child', journal.keyPrefix, stepLabel(name, record.generation), i])
      return queue.op.push(value, { ...push, [NONCE]: nonce } as PushTimes)
    })
  } catch (error) {
    throw mistake(
      `the map ${name} cannot push its children: ${messageOf(error)}`,
      'Correct the handler, and retry the dead job.',
    )
  }
}

function* inChunks(pushes: readonly Operation<unknown>[]): Generator<readonly Operation<unknown>[]> {
  let chunk: Operation<unknown>[] = []
  let chunkBytes = 0
  for (const push of pushes) {
    const { sizeBytes } = footprintOf([push.request])
    if (chunk.length === PUSHES_PER_CHECKPOINT || (chunk.length > 0 && chunkBytes + sizeBytes > BYTES_PER_CHECKPOINT)) {
      yield chunk
      chunk = []
      chunkBytes = 0
    }
    chunk.push(push)
    chunkBytes += sizeBytes
  }
  yield chunk
}

async function collect(execution: Execution, children: MapChildren): Promise<Progress> {
  const { attempt, journal, name } = execution
  const { client } = attempt.session
  const { prefix } = children
  const records = recordsOf(client, children.queue)
  for (;;) {
    // The last child is the least likely to end before the suspension, which would cost a replay.
    const { unfinished, revision } = await journal.retrying(async () => {
      const last = records.about.scan({ prefix, limit: 1, reverse: true, keysOnly: true })
      return { unfinished: (await last.all())[0], revision: last.revision ?? 0 }
    })
    const saved = (execution.record.result ?? []) as SavedOutcomes
    const read = async (): ReturnType<typeof readOutcomes> =>
      journal.retrying(async () => readOutcomes(name, records, children, saved))
    if (unfinished !== undefined) {
      const nowMs = nowMsOf(execution)
      if (nowMs - (children.savedMs ?? execution.record.startedMs) >= SAVE_MS) {
        const result = withoutMissing((await read()).outcomes)
        await journal.write(name, {
          ...execution.record,
          state: 'waiting',
          children: { ...children, savedMs: nowMs },
          result,
        })
      }
      return {
        type: 'blocked',
        wait: { name, untilMs: nowMs + POLL_MS, guards: [exists(records.about, unfinished.key)] },
      }
    }
    const { outcomes, endedAt } = await read()
    const occurrence = await journal.retrying(async () =>
      endedAt === 0 ? undated(execution, revision) : occurrenceAt(execution, endedAt),
    )
    // A dead child may be retried while the pages are read.
    const compares = [keyIn(records.about, prefix), keyIn(records.results, prefix), keyIn(records.why, prefix)].map(
      (key): Comparison => ({
        space: undefined,
        compare: compareOf(key, prefixEnd(key), 'mod', COMPARE_RESULT.less, revision + 1),
      }),
    )
    const record = { ...completedRecord(execution, outcomes), children }
    const effects = { compares, operations: [dropCollectedResults(records, prefix)] }
    const written = await execution.commit(record, effects, occurrence)
    if (written !== undefined) return finished(execution, written)
  }
}

/** A message may have been shortened. */
const withoutMissing = (outcomes: Outcomes): SavedOutcomes =>
  outcomes.map((outcome) => (outcome.error?.startsWith(MISSING.error.slice(0, ERROR_LENGTH.least)) ? null : outcome))

/** `endedAt` is the revision of the last of them. */
async function readOutcomes(
  name: string,
  { why, results }: Records,
  { prefix, count }: MapChildren,
  saved: SavedOutcomes,
): Promise<{ readonly outcomes: Outcomes; readonly endedAt: number }> {
  const outcomes = new Map<string, ChildOutcome<unknown>>()
  let endedAt = 0
  for await (const { key, bytes, modRevision } of why.scan({ prefix })) {
    endedAt = Math.max(endedAt, modRevision)
    const { error = '', code, status } = failureIn(jsonObjectIn(bytes) as JobMetadata | undefined).failure ?? {}
    // An empty message would pass for success in `if (outcome.error)`.
    const message = error || 'the child was dead-lettered'
    outcomes.set(key, { error: message, ...(code !== undefined && { code }), ...(status !== undefined && { status }) })
  }
  let sizeBytes = 0
  for await (const { key, bytes, modRevision } of results.scan({ prefix })) {
    endedAt = Math.max(endedAt, modRevision)
    sizeBytes += bytes.length
    if (sizeBytes > MAX_RESULT_BYTES) throw resultTooLarge(name)
    const { result, problem }: StoredResult = jsonObjectIn(bytes) ?? { problem: 'its record is damaged' }
    outcomes.set(
      key,
      problem === undefined ? { result } : { error: `the child completed without its result: ${problem}` },
    )
  }
  const all = Array.from({ length: count }, (_, i) => outcomes.get(`${prefix}${i}`) ?? saved[i] ?? MISSING)
  const { least, most, total } = ERROR_LENGTH
  const length = Math.max(least, Math.min(most, total / all.filter(({ error }) => error !== undefined).length))
  const shortened = (_key: string, value: unknown): unknown =>
    typeof value === 'string' ? value.slice(0, length) : value
  const stored = all.map(
    (outcome) =>
      JSON.parse(JSON.stringify(outcome, outcome.error === undefined ? undefined : shortened)) as typeof outcome,
  )
  return { outcomes: stored, endedAt }
}
