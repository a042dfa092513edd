/** What is stored of a failed attempt, and how it is read back. A handler may throw any value. */
import { isError, messageOf, stackOf } from '../../platform/base/index.ts'
import type { JobMetadata } from './job-metadata.ts'

/** A job's last failed attempt. Only `error` and `failedMs` are always recorded. */
export type JobFailure = {
  /** The error's message, or an outline of a thrown object. */
  readonly error: string
  /** When the attempt failed, in Unix milliseconds. */
  readonly failedMs: number
  /** The error's `code`, such as `ECONNRESET`. Properties other than this and `status` may hold credentials, and are not kept. */
  readonly code?: string | number
  /** The error's `status`, such as 429. */
  readonly status?: string | number
  /** The stack trace, up to 4,000 characters. */
  readonly stack?: string
  /** The chain of the error's causes, outermost first. */
  readonly cause?: string
  /** The attempt's number, from 1. */
  readonly attempt?: number
  /** The name of the worker's client, if it has one. */
  readonly worker?: string
}

const MAX_ERROR_LENGTH = 1_000
const MAX_STACK_LENGTH = 4_000
const MAX_CODE_LENGTH = 100
const MAX_CAUSES = 8
const MAX_FIELDS = 20
const MAX_FIELD_DEPTH = 2
/** What serves as the message of an object that is no Error. Its other fields may hold credentials, and are only named. */
const DESCRIPTIVE_FIELDS: ReadonlySet<string> = new Set(['name', 'message', 'error', 'reason', 'code', 'status'])

/** Never throws. */
export function describeThrown(
  thrown: unknown,
  normalizeStack: (stack: string) => string = (stack) => stack,
): Pick<JobFailure, 'error' | 'code' | 'status' | 'stack' | 'cause'> {
  const cause = causesOf(thrown).map(summaryOf).join('; ').slice(0, MAX_ERROR_LENGTH)
  const message = messageOf(thrown)
  const stack: unknown = isError(thrown) ? stackOf(thrown) : undefined
  // A stack starts with the message, and a long one would leave no room for the frames.
  const trace =
    typeof stack === 'string' && normalizeStack(stack).replace(message, () => message.slice(0, MAX_ERROR_LENGTH))
  return {
    error: summaryOf(thrown).slice(0, MAX_ERROR_LENGTH),
    ...codesOf(thrown),
    ...(trace !== false && { stack: trace.slice(0, MAX_STACK_LENGTH) }),
    ...(cause !== '' && { cause }),
  }
}

function codesOf(source: unknown): Pick<JobFailure, 'code' | 'status'> {
  const codes: { code?: string | number; status?: string | number } = {}
  for (const name of ['code', 'status'] as const)
    try {
      const value = (source as Readonly<Record<string, unknown>> | undefined)?.[name]
      if (typeof value === 'string') codes[name] = value.slice(0, MAX_CODE_LENGTH)
      else if (typeof value === 'number' && Number.isFinite(value)) codes[name] = value
    } catch {
      // A getter has thrown.
    }
  return codes
}

/** A failure in one phrase, such as `throttled (code RATE_LIMIT, status 429)`. */
export function describeFailure({ error, code, status }: Pick<JobFailure, 'error' | 'code' | 'status'>): string {
  const codes = Object.entries({ code, status }).filter(([, value]) => value !== undefined)
  return codes.length === 0 ? error : `${error} (${codes.map((pair) => pair.join(' ')).join(', ')})`
}

/** Shortens a stack whose message is not known in full, and keeps its frames. */
export function boundedStack(stack: string): string {
  const [head = ''] = stack.split('\n    at ', 1)
  return (head.slice(0, MAX_STACK_LENGTH / 2) + stack.slice(head.length)).slice(0, MAX_STACK_LENGTH)
}

/** Follows `cause`, and the `errors` of an AggregateError. */
function causesOf(thrown: unknown): readonly unknown[] {
  const chain = new Set([thrown])
  try {
    for (const link of chain) {
      const { cause, errors } = (link ?? {}) as { readonly cause?: unknown; readonly errors?: unknown }
      const inner: readonly unknown[] = Array.isArray(errors) ? errors.slice(0, MAX_CAUSES) : []
      for (const next of [cause, ...inner]) if (next !== undefined && chain.size <= MAX_CAUSES) chain.add(next)
    }
  } catch {
    // A getter has thrown. The causes before it still help.
  }
  return [...chain].slice(1)
}

function summaryOf(thrown: unknown): string {
  const message = messageOf(thrown)
  try {
    const isOpaque = message.includes('[object Object]') || Object.getPrototypeOf(thrown) === null
    return isOpaque && typeof thrown === 'object' && !isError(thrown) ? fieldsOf(thrown, MAX_FIELD_DEPTH) : message
  } catch {
    return message
  }
}

function fieldsOf(value: unknown, depth: number): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, MAX_ERROR_LENGTH))
  if (typeof value === 'function' || ArrayBuffer.isView(value)) return '…'
  if (typeof value !== 'object' || value === null || isError(value)) return messageOf(value)
  if (depth === 0) return '…'
  const fields = Object.entries(value).slice(0, MAX_FIELDS)
  const isShown = (name: string): boolean => Array.isArray(value) || DESCRIPTIVE_FIELDS.has(name)
  return `{ ${fields.map(([name, inner]) => `${name}: ${isShown(name) ? fieldsOf(inner, depth - 1) : '…'}`).join(', ')} }`
}

/** The field `failure` of a listed job, which is absent if no attempt has failed. */
export function failureIn(metadata: JobMetadata | undefined): { readonly failure?: JobFailure } {
  const { error, failedMs = 0, trace } = metadata ?? {}
  if (typeof error !== 'string') return {}
  // An older worker carries the trace of an earlier failure along.
  const details = trace?.failedMs === failedMs ? trace : {}
  const { stack, cause, attempt, worker } = details
  const texts = Object.entries({ stack, cause, worker }).filter(([, value]) => typeof value === 'string')
  return {
    failure: {
      error,
      failedMs,
      ...codesOf(details),
      ...(typeof attempt === 'number' && { attempt }),
      ...Object.fromEntries(texts),
    },
  }
}
