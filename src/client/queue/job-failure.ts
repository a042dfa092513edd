/** What is stored of a failed attempt, and how it is read back. A handler may throw any value. */
import { isError, messageOf, stackOf } from '../../platform/base/index.ts'
import type { JobMetadata } from './job-metadata.ts'

/** A job's last failed attempt. A worker before 0.7.0 records only `error` and `failedMs`. */
export type JobFailure = {
  /** The error's message, or the fields of a thrown object. */
  readonly error: string
  /** When the attempt failed, in Unix milliseconds. */
  readonly failedMs: number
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
const MAX_CAUSES = 8
const MAX_FIELDS = 20
/** Deeper fields are left out. In an HTTP client's response, they include the request's credentials. */
const MAX_FIELD_DEPTH = 2

/** Never throws. */
export function describeThrown(
  thrown: unknown,
  normalizeStack: (stack: string) => string = (stack) => stack,
): Pick<JobFailure, 'error' | 'stack' | 'cause'> {
  const cause = causesOf(thrown).map(summaryOf).join('; ').slice(0, MAX_ERROR_LENGTH)
  const message = messageOf(thrown)
  const stack: unknown = isError(thrown) ? stackOf(thrown) : undefined
  // A stack starts with the message, and a long one would leave no room for the frames.
  const trace =
    typeof stack === 'string' && normalizeStack(stack).replace(message, () => message.slice(0, MAX_ERROR_LENGTH))
  return {
    error: summaryOf(thrown).slice(0, MAX_ERROR_LENGTH),
    ...(trace !== false && { stack: trace.slice(0, MAX_STACK_LENGTH) }),
    ...(cause !== '' && { cause }),
  }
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
  return `{ ${fields.map(([name, inner]) => `${name}: ${fieldsOf(inner, depth - 1)}`).join(', ')} }`
}

/** The field `failure` of a listed job, which is absent if no attempt has failed. */
export function failureIn(metadata: JobMetadata | undefined): { readonly failure?: JobFailure } {
  const { error, failedMs = 0, trace } = metadata ?? {}
  if (typeof error !== 'string') return {}
  // An older worker carries the trace of an earlier failure along.
  const { stack, cause, attempt, worker } = trace?.failedMs === failedMs ? trace : {}
  const texts = Object.entries({ stack, cause, worker }).filter(([, value]) => typeof value === 'string')
  return { failure: { error, failedMs, ...(typeof attempt === 'number' && { attempt }), ...Object.fromEntries(texts) } }
}
