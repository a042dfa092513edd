/** The exit codes of `skein`, which are never renumbered, and how errors map to exit codes and messages. */
import { failure, FAILURES, SkeinError, type FailureCode } from '../platform/base/index.ts'
import { commandName, EXIT_REMOVED } from '../ops/node/index.ts'
import { withFlags } from './flag-wording.ts'

export { refuse } from '../platform/base/index.ts'

export const EXIT = {
  /** Success. */
  ok: 0,
  /** The cluster or the operating system rejected the operation. */
  refused: 1,
  /** A read of a key, value, object or lease, or `queue delete`, found nothing. Other missing things exit with 1. */
  notFound: 2,
  /** The command line is wrong. */
  usage: 3,
  /** No server is reachable, or there is no leader. */
  unreachable: 4,
  /** A write may or may not have taken effect. */
  unknown: 5,
  /** `skein server` exits with this code if the server has been removed from its cluster. */
  removed: EXIT_REMOVED as number,
  /**
   * `skein backup create` skipped S3 objects because their metadata has no quorum, or a restored snapshot had no objects.
   */
  withoutFiles: 7,
  /** A backup lacks object data that no server could provide, a space that has no quorum or is being restored, or unapplied log entries. Or a restore has left data for a second command. */
  withoutSome: 8,
  /** A bug in Skein. */
  internal: 70,
} as const

const BY_CODE: Partial<Readonly<Record<FailureCode, number>>> = {
  usage: EXIT.usage,
  unreachable: EXIT.unreachable,
  'no-leader': EXIT.unreachable,
  'connection-lost': EXIT.unreachable,
  'timed-out': EXIT.unknown,
  'outcome-unknown': EXIT.unknown,
  'member-removed': EXIT.removed,
  internal: EXIT.internal,
}

/**
 * Errno values that any command may hit, because files can be deleted or have their permissions changed at any time.
 */
const CODE_BY_ERRNO: Readonly<Record<string, FailureCode>> = {
  EACCES: 'permission-denied',
  EPERM: 'permission-denied',
  EROFS: 'permission-denied',
  ENOSPC: 'disk-full',
  EDQUOT: 'disk-full',
  ENOENT: 'not-found',
}

/** Converts a system call error to a `SkeinError`, so that a missing file is not reported as a bug. */
function fromSystemError(error: unknown): unknown {
  const { code = '', syscall, message } = error instanceof Error ? (error as NodeJS.ErrnoException) : {}
  if (syscall === undefined || message === undefined || error instanceof SkeinError) return error
  const hint = 'The error is local, not from a server: check the path, its owner and its permissions.'
  return new SkeinError({ ...failure(CODE_BY_ERRNO[code] ?? 'invalid-request', message), hint })
}

export function exitCodeOf(thrown: unknown): number {
  const error = fromSystemError(thrown)
  return error instanceof SkeinError ? exitCodeFor(error.code) : EXIT.internal
}

export function exitCodeFor(code: FailureCode): number {
  return BY_CODE[code] ?? EXIT.refused
}

/** Throws an error about the command line. */
export function usage(message: string): never {
  throw new SkeinError(failure('usage', message))
}

/** Matches `ENDPOINT: etcdserver: …` errors. They are terse, so the error code's meaning is printed with them. */
const ETCD_TEXT = /^(\S+): (etcdserver: .+)$/

/** Error codes so broad that the server's own message is printed instead of the code's standard explanation. */
const GENERIC_CODES: ReadonlySet<FailureCode> = new Set([
  'invalid-request',
  'authentication-failed',
  'permission-denied',
])

/** Formats an error for the terminal: what happened, one fix, and where to read more. */
export function describe(thrown: unknown, command?: string): string {
  const error = fromSystemError(thrown)
  if (!(error instanceof SkeinError)) {
    return `skein: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n  This is a bug in Skein.`
  }
  if (error.code === 'usage') {
    const prefix = error.message.startsWith('usage: ') ? '' : 'skein: '
    return `${prefix}${error.message}\n  See: ${commandName()} help${command === undefined ? '' : ` ${command}`}`
  }
  const etcdMatch = ETCD_TEXT.exec(error.message)
  if (etcdMatch !== null) {
    const [, endpoint, text = ''] = etcdMatch
    const description = GENERIC_CODES.has(error.code)
      ? text.replace('etcdserver: ', 'refused: ')
      : FAILURES[error.code].meaning
    return `skein: ${description}\n  ${withFlags(error.hint)}\n  (${error.code}; ${endpoint} says “${text}”; see: ${commandName()} explain ${error.code})`
  }
  return `skein: ${withFlags(error.message)}\n  ${withFlags(error.hint)}\n  (${error.code}; see: ${commandName()} explain ${error.code})`
}

/** Formats an error for `--json` output. `exitCode` overrides the exit code that its error code normally maps to. */
export function describeForPrograms(thrown: unknown, exitCode?: number): Record<string, unknown> {
  const error = fromSystemError(thrown)
  if (!(error instanceof SkeinError)) {
    return { error: { code: 'internal', message: error instanceof Error ? error.message : String(error) } }
  }
  const { code, retryable } = error
  const [message, hint] = [withFlags(error.message), withFlags(error.hint)]
  return { error: { code, message, hint, retryable, exitCode: exitCode ?? exitCodeFor(code) } }
}
