/**
 * A transaction function and a handler never see the results of their operations. So there, an operation refuses the
 * commit where it would otherwise report that it had no effect.
 */
import type { CallOptions } from '../rpc/index.ts'
import type { Operation } from './operation.ts'

/** Registered, so that a second copy of this package sees it too. */
const IS_UNREAD: unique symbol = Symbol.for('skein.isUnread')

type PrepareOptions = CallOptions & { readonly [IS_UNREAD]?: true }

/** Takes the options of an operation's `prepare`. */
export const isResultUnread = (options: PrepareOptions | undefined): boolean => options?.[IS_UNREAD] === true

export function withUnreadResult(operation: Operation<unknown>): Operation<unknown> {
  const { prepare, subject, parts } = operation
  if (prepare === undefined && subject === undefined && parts === undefined) return operation
  const marked = (options: CallOptions | undefined): PrepareOptions => ({ ...options, [IS_UNREAD]: true })
  return {
    ...operation,
    ...(prepare && { prepare: async (options, whole) => prepare(marked(options), whole) }),
    ...(subject && { subject: { ...subject, combine: (others) => subject.combine(others).map(withUnreadResult) } }),
    ...(parts && { parts: { ...parts, operations: parts.operations.map(withUnreadResult) } }),
  }
}
