/**
 * Runtime type checks of options, for untyped callers: a string for `timeoutMs` would be concatenated instead of added.
 *
 * An option name has the same type in every method. Null counts as absent, and unknown options are ignored.
 */
import { refuse } from '../../platform/base/index.ts'

const isNumber = (value: unknown): boolean => typeof value === 'number' && !Number.isNaN(value)
const isFunction = (value: unknown): boolean => typeof value === 'function'
const has = (value: unknown, name: string): boolean => typeof value === 'object' && value !== null && name in value

type Type = { readonly name: string; readonly is: (value: unknown) => boolean }
const NUMBER: Type = { name: 'a number', is: isNumber }
const FUNCTION: Type = { name: 'a function', is: isFunction }
const TYPES: ReadonlyMap<string, Type> = new Map<string, Type>([
  ...(
    [
      'timeoutMs',
      'ttlSeconds',
      'windowMs',
      'limit',
      'concurrency',
      'startRevision',
      'pageSize',
      'withinMs',
      'delayMs',
      'priority',
      'attempts',
      'maxStalls',
      'backoffMs',
      'backoffFactor',
      'maxBackoffMs',
      'jitter',
      'catchUpMs',
      'timeLimitMs',
    ] as const
  ).map((name) => [name, NUMBER] as const),
  ['onError', FUNCTION],
  ['onCall', FUNCTION],
  ['onEvent', FUNCTION],
  ['each', FUNCTION],
  ['signal', { name: 'an AbortSignal', is: (value) => has(value, 'aborted') && has(value, 'addEventListener') }],
  ['since', { name: 'a Date', is: (value) => has(value, 'getTime') }],
  ['at', { name: 'a Date', is: (value) => has(value, 'getTime') }],
])

/** Throws `invalid-request` if an option has a wrong type. */
export function checkTypes(options: object | undefined | null): void {
  if (options === undefined || options === null) return
  if (typeof options !== 'object') reject('the options', 'an object', options)
  for (const name of Object.keys(options)) {
    const type = TYPES.get(name)
    const value: unknown = type && (options as Readonly<Record<string, unknown>>)[name]
    if (type === undefined || value === undefined || (value === null && name !== 'signal') || type.is(value)) continue
    reject(`the option ${name}`, type.name, value)
  }
}

function reject(what: string, wanted: string, value: unknown): never {
  const given =
    typeof value === 'string' || typeof value === 'boolean' ? JSON.stringify(value) : `another ${typeof value}`
  const message = `${what} must be ${wanted}, not ${Number.isNaN(value) ? 'NaN' : given}`
  refuse('invalid-request', message)
}
