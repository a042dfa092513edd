/**
 * Validates that each response in a history matches its invocation. If the recording tool mixed up operations, a
 * verdict would be meaningless, so the history is rejected with the line number.
 */
import { type Edn, nameOf, printEdn } from './edn.ts'
import type { Event } from './events.ts'
import { HistoryParseError } from './parse-error.ts'

/** The models that histories can be checked against. */
export const MODELS = [
  'register',
  'cas-register',
  'kv',
  'append',
  'rw-register',
  'lock',
  'election',
  'lease',
  'watch',
] as const
/** The name of a model that histories can be checked against. */
export type ModelName = (typeof MODELS)[number]

/** Throws `HistoryParseError` if a completion does not match its invocation. */
type Check = (begun: Event, end: Event) => void

/** Per model, the operations whose responses echo or confirm the request, with their validators. */
const CHECKS: { readonly [Name in ModelName]: Readonly<Record<string, Check>> } = {
  register: { write: echoesRequest, delete: isBooleanResponse },
  'cas-register': { write: echoesRequest, cas: echoesOrBoolean, delete: isBooleanResponse },
  kv: { put: echoesRequest, append: echoesRequest },
  append: { txn: echoesSteps },
  'rw-register': { txn: echoesSteps },
  lock: { write: echoesRequest, release: confirms },
  election: { resign: confirms },
  // Lease grants and watches are not validated: they return a new lease id or revision.
  lease: { renew: confirms, revoke: confirms },
  watch: {},
}

/**
 * Throws `HistoryParseError` if a response does not match its invocation. Only for `ok` completions, since an error may
 * be any value.
 */
export function validateResponse(model: ModelName, begun: Event, end: Event): void {
  const checks = CHECKS[model]
  // Tools give transactions different `:f` names, and transactional models have no other operation.
  const f = 'txn' in checks ? 'txn' : end.f
  if (Object.hasOwn(checks, f)) checks[f]?.(begun, end)
}

/** The response must echo the request, though many tools record the value on only the invocation or the completion. */
function echoesRequest(begun: Event, end: Event): void {
  if (begun.value.kind === 'nil' || end.value.kind === 'nil') return
  const [request, response] = [printEdn(begun.value), printEdn(end.value)]
  if (request === response) return
  const { process, f, line } = end
  throw new HistoryParseError(
    line,
    `process ${process} completes :${f} of ${response}, but on line ${begun.line} it invoked that of ${request}`,
  )
}

function echoesOrBoolean(begun: Event, end: Event): void {
  if (end.value.kind !== 'boolean') echoesRequest(begun, end)
}

function isBooleanResponse(begun: Event, end: Event): void {
  const { kind } = end.value
  if (kind === 'nil' || kind === 'boolean' || printEdn(end.value) === printEdn(begun.value)) return
  throw new HistoryParseError(end.line, `a :${end.f} answers true, false or nothing, not ${printEdn(end.value)}`)
}

/** An `ok` response must not be false or 0, which mean no effect. Other values, such as a TTL, are accepted. */
function confirms(begun: Event, end: Event): void {
  const response = printEdn(end.value)
  if ((response !== 'false' && response !== '0') || response === printEdn(begun.value)) return
  const { process, f, line } = end
  throw new HistoryParseError(
    line,
    `process ${process} completes :${f} as ok with ${response}: an operation without effect completes as fail`,
  )
}

/** A transaction's completion must repeat the reads and writes of its invocation. Only the values read may differ. */
function echoesSteps(begun: Event, end: Event): void {
  if (!('items' in begun.value) || !('items' in end.value)) return
  const { items: request } = begun.value
  const { items: response } = end.value
  // Some tools record an empty transaction at invocation, and its reads and writes only at completion.
  if (request.length === 0) return
  const refuse = (what: string): never => {
    throw new HistoryParseError(end.line, `process ${end.process} completes ${what}`)
  }
  if (request.length !== response.length)
    refuse(`a transaction of ${response.length} operations, but on line ${begun.line} it asked for ${request.length}`)
  for (const [i, step] of response.entries()) {
    const before = request[i]
    if (before !== undefined && !isSameStep(before, step))
      refuse(`a transaction with ${printEdn(step)}, but on line ${begun.line} it asked for ${printEdn(before)} there`)
  }
}

function isSameStep(request: Edn, response: Edn): boolean {
  const [f, key, value] = partsOf(request)
  const [saidF, saidKey, saidValue] = partsOf(response)
  return f === saidF && key === saidKey && (f === 'r' || value === saidValue)
}

/** A transaction micro-operation's name, key and value, as strings. */
function partsOf(step: Edn): readonly (string | undefined)[] {
  const [f, ...rest] = 'items' in step ? step.items : []
  return [nameOf(f), ...rest.map(printEdn)]
}
