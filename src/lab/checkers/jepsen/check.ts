/** Checks a recorded history against a model. The verdict is yes, no (with a witness) or unknown. */
import { type ModelName } from './validate-responses.ts'
import type { Result } from '../../../platform/base/index.ts'
import { type Anomaly, type FoundAnomalies, type Level, RULES_OUT, weakestLevel } from './anomalies.ts'
import { checkAppend } from './list-append.ts'
import { DIALECTS } from './dialects.ts'
import type { Format } from './events.ts'
import { type Objects, type LocatedOperation, registersOf, textsOf } from './model-operations.ts'
import { checkRecordedElections } from './elections.ts'
import type { CoordinationResult } from './coordination.ts'
import { checkRecordedLeases, type LeaseOptions } from './leases.ts'
import { checkRecordedLocks } from './locks.ts'
import { checkRecordedWatches } from './watches.ts'
import { type LinearizabilityResult, linearizeObjects, linearizeRegister, linearizeText } from './linearizability.ts'
import { readEvents } from './read-events.ts'
import { pairEvents, type Recorded } from './operations.ts'
import { checkRwRegister, type RwRegisterOptions } from './rw-register.ts'
import type { SearchLimits } from './search.ts'
import { withKeys } from './independent-registers.ts'
import { catchParseError, HistoryParseError } from './parse-error.ts'

/** The format and model of a history, and the checker's limits. */
export type CheckHistoryOptions = SearchLimits &
  RwRegisterOptions &
  LeaseOptions & {
    readonly format: Format
    readonly model: ModelName
    /** A register's initial value, in EDN. The default depends on the format. */
    readonly initial?: string
    /** Makes a register or key-value history without a successful read `unknown`, as `skein lab check` does. */
    readonly needsRead?: boolean
  }

/** Whether a history satisfies its model, and if not, why. */
export type HistoryVerdict = {
  readonly verdict: 'yes' | 'no' | 'unknown'
  readonly operations: number
  readonly objects: number
  /** A human-readable explanation of the verdict; empty if the verdict is yes. */
  readonly explanation: readonly string[]
  /** The history file's lines that witness the violation; empty unless the verdict is no. */
  readonly lines: readonly number[]
  /** The isolation anomalies found; empty for non-transactional models. */
  readonly anomalies: readonly Anomaly[]
  /** The weakest isolation level that the anomalies rule out. All stronger levels are ruled out as well. */
  readonly violates?: Level
}

/** The maximum number of witness operations to print. */
const MAX_LISTED_OPERATIONS = 20

/**
 * Checks a history, whose `text` may be streamed in chunks of any size. Fails with `invalid-request` and a line number
 * if the history is malformed or has operations that the model lacks.
 */
export function checkHistory(text: string | Iterable<string>, options: CheckHistoryOptions): Result<HistoryVerdict> {
  return catchParseError(() => check(typeof text === 'string' ? [text] : text, options))
}

function check(chunks: Iterable<string>, options: CheckHistoryOptions): HistoryVerdict {
  const { format, model } = options
  const dialect = DIALECTS[format]
  const events = readEvents(chunks, format)
  const hasRegisters = model === 'register' || model === 'cas-register'
  const recorded = counted(pairEvents(hasRegisters ? withKeys(events) : events, model), format)
  switch (model) {
    case 'register':
    case 'cas-register': {
      const initial = options.initial ?? dialect.initial
      const objects = registersOf(model === 'register' ? withoutCas(recorded) : recorded, dialect)
      return linearizabilityVerdict(recorded, options, objects, (list) => linearizeRegister(list, initial, options))
    }
    case 'kv': {
      const objects = textsOf(recorded)
      return linearizabilityVerdict(recorded, options, objects, (list) => linearizeText(list, options))
    }
    case 'append':
      return transactionVerdict(recorded, checkAppend(recorded, options))
    case 'rw-register':
      return transactionVerdict(recorded, checkRwRegister(recorded, options))
    case 'lock':
      return coordinationVerdict(recorded, checkRecordedLocks(recorded))
    case 'election':
      return coordinationVerdict(recorded, checkRecordedElections(recorded))
    case 'lease':
      return coordinationVerdict(recorded, checkRecordedLeases(recorded, options))
    case 'watch':
      return coordinationVerdict(recorded, checkRecordedWatches(recorded))
    default:
      return model satisfies never
  }
}

/** `observations` are the successful operations whose result depends on a register's value. */
type Counts = { readonly count: number; readonly observations: number }

const BLIND_WRITES: ReadonlySet<string> = new Set(['write', 'put', 'append', 'delete'])

/** Counts operations while yielding them; `count` is final after iteration. Throws `HistoryParseError` if there are none. */
function counted(recorded: Iterable<Recorded>, format: Format): Iterable<Recorded> & Counts {
  let count = 0
  let observations = 0
  return {
    get observations() {
      return observations
    },
    get count() {
      return count
    },
    *[Symbol.iterator]() {
      for (const one of recorded) {
        count++
        if (one.end === 'ok' && !BLIND_WRITES.has(one.f)) observations++
        yield one
      }
      if (count === 0) throw new HistoryParseError(1, `it contains no operation: is its format ${format}?`)
    },
  }
}

function* withoutCas(recorded: Iterable<Recorded>): Generator<Recorded, void> {
  for (const one of recorded) {
    if (one.f === 'cas') throw new HistoryParseError(one.line, ':cas is for the model cas-register')
    yield one
  }
}

function linearizabilityVerdict<Call, Answer>(
  { count: operations, observations }: Counts,
  { needsRead = false }: CheckHistoryOptions,
  objects: Objects<Call, Answer>,
  decide: (list: readonly LocatedOperation<Call, Answer>[]) => LinearizabilityResult<LocatedOperation<Call, Answer>>,
): HistoryVerdict {
  const summary = { operations, objects: objects.size, lines: [], anomalies: [] }
  const found = linearizeObjects(objects, decide)
  if (found.verdict === 'yes' && needsRead && observations === 0)
    return { ...summary, verdict: 'unknown', explanation: ['no read or compare-and-set succeeded'] }
  if (found.verdict === 'yes') return { ...summary, verdict: 'yes', explanation: [] }
  const name = found.key === '' ? 'the register' : `key ${found.key}`
  if (found.verdict === 'unknown') return { ...summary, verdict: 'unknown', explanation: [`${name}: ${found.why}`] }
  const { witness } = found
  const lines = [...new Set(witness.flatMap(({ line, endLine }) => [line, endLine]))].sort((a, b) => a - b)
  const left = witness.length - MAX_LISTED_OPERATIONS
  return {
    ...summary,
    verdict: 'no',
    lines,
    explanation: [
      `no order explains ${witness.length === 1 ? 'this operation' : 'these operations'} on ${name}, whatever the others did:`,
      ...witness.slice(0, MAX_LISTED_OPERATIONS).map((one) => `  ${describe(one)}`),
      ...(left > 0 ? [`  and ${left} more`] : []),
    ],
  }
}

function describe<Call, Answer>({
  process,
  line,
  endLine,
  call,
  answer,
  completed,
}: LocatedOperation<Call, Answer>): string {
  const words = Object.values(call as Record<string, string>).join(' ')
  const fields = Object.entries((answer ?? {}) as Record<string, string | boolean>)
    .filter(([name]) => name !== 'type')
    .map(([name, value]) => `${name} ${value}`)
  const end = completed === Number.POSITIVE_INFINITY ? 'unknown' : ['ok', ...fields].join(', ')
  const lines = line === endLine ? `line ${line}` : `lines ${line} to ${endLine}`
  return `${lines}, process ${process}: ${words} -> ${end}`
}

function transactionVerdict(
  { count }: { readonly count: number },
  { anomalies, hasDependencies, undecided }: FoundAnomalies,
): HistoryVerdict {
  const explanation = anomalies.map(({ name, explanation: why }) => `${name} (rules out ${RULES_OUT[name]}): ${why}`)
  const lines = anomalies[0]?.lines ?? []
  const violates = weakestLevel(anomalies)
  const summary = { operations: count, objects: 1, explanation, lines, anomalies }
  if (violates !== undefined) return { ...summary, verdict: 'no', violates }
  const why = undecided ?? (hasDependencies ? undefined : 'no transaction read or overwrote what another one wrote')
  return why === undefined ? { ...summary, verdict: 'yes' } : { ...summary, verdict: 'unknown', explanation: [why] }
}

function coordinationVerdict({ count }: { readonly count: number }, result: CoordinationResult): HistoryVerdict {
  const { objects, found, undecided } = result
  const summary = { operations: count, objects, anomalies: [] }
  const [first] = found
  if (first === undefined) {
    const verdict = undecided === undefined ? 'yes' : 'unknown'
    return { ...summary, verdict, explanation: undecided === undefined ? [] : [undecided], lines: [] }
  }
  const linesOf = ({ witness }: typeof first): readonly number[] =>
    [...new Set(witness.flatMap(({ line, endLine }) => [line, endLine]))].sort((a, b) => a - b)
  const explanation = found.map((one) => `${one.problem} (lines ${linesOf(one).join(', ')})`)
  return { ...summary, verdict: 'no', explanation, lines: linesOf(first) }
}
