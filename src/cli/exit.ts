/** The command's exit codes, which are never renumbered, and the error that ends a command. */
import type { FailureCode } from '../platform/base/index.ts'
import { failure, FAILURES, SkeinError } from '../platform/base/index.ts'
import { commandName } from './name.ts'

export const EXIT = {
  ok: 0,
  /** The cluster or this machine refused. The message says why. */
  refused: 1,
  /** `get` of a key that does not exist. */
  notFound: 2,
  /** The command line is wrong. */
  usage: 3,
  /** No server could be reached, or none leads. */
  unreachable: 4,
  /** A write may or may not have taken effect. */
  unknown: 5,
  /** `skein server` ends with this code if its cluster has removed it. */
  removed: 6,
  /**
   * `skein backup --files` has saved the spaces, but not the files, because an upgrade must be finished first; or a
   * restore had none.
   */
  withoutFiles: 7,
  /** `skein backup --files` has saved everything but content that no server could give. */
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

/** What the system may refuse to any command: a file may be deleted or closed between two looks at it. */
const OF_SYSTEM: Readonly<Record<string, FailureCode>> = {
  EACCES: 'permission-denied',
  EPERM: 'permission-denied',
  EROFS: 'permission-denied',
  ENOSPC: 'disk-full',
  EDQUOT: 'disk-full',
  ENOENT: 'not-found',
}

/** Returns an error of the system as one of Skein's, so that nobody looks for a bug where a file is missing. */
function understood(error: unknown): unknown {
  const { code = '', syscall, message } = error instanceof Error ? (error as NodeJS.ErrnoException) : {}
  if (syscall === undefined || message === undefined || error instanceof SkeinError) return error
  const hint = 'This machine refused it, and no server: see the path, its owner and its rights.'
  return new SkeinError({ ...failure(OF_SYSTEM[code] ?? 'invalid-request', message), hint })
}

export function exitCodeOf(thrown: unknown): number {
  const error = understood(thrown)
  return error instanceof SkeinError ? exitCodeFor(error.code) : EXIT.internal
}

export function exitCodeFor(code: FailureCode): number {
  return BY_CODE[code] ?? EXIT.refused
}

/** Throws an error about the command line. */
export function usage(message: string): never {
  throw new SkeinError(failure('usage', message))
}

/** Throws an error. If `hint` is given, it replaces the general hint of the catalogue. */
export function refuse(code: FailureCode, message: string, hint?: string): never {
  throw new SkeinError({ ...failure(code, message), ...(hint !== undefined && { hint }) })
}

/**
 * Matches messages that came through etcd's API. They are written for programs, so people get the meaning of the code
 * as well.
 */
const ETCD_TEXT = /^(\S+): (etcdserver: .+)$/

/** The meaning of these codes is too general to help, so people get the message of the server. */
const SAY_LITTLE: ReadonlySet<FailureCode> = new Set(['invalid-request', 'authentication-failed', 'permission-denied'])

/** Returns two or three lines for a person: what happened, one way to fix it, and where to read more. */
export function describe(thrown: unknown, command?: string): string {
  const error = understood(thrown)
  if (!(error instanceof SkeinError)) {
    return `skein: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n  This is a bug in Skein.`
  }
  if (error.code === 'usage') {
    const who = error.message.startsWith('usage: ') ? '' : 'skein: '
    return `${who}${error.message}\n  See: ${commandName()} help${command === undefined ? '' : ` ${command}`}`
  }
  const told = ETCD_TEXT.exec(error.message)
  if (told !== null) {
    const [, endpoint, text = ''] = told
    const what = SAY_LITTLE.has(error.code) ? text.replace('etcdserver: ', 'refused: ') : FAILURES[error.code].meaning
    return `skein: ${what}\n  ${error.hint}\n  (${error.code}; ${endpoint} says “${text}”; see: ${commandName()} explain ${error.code})`
  }
  return `skein: ${error.message}\n  ${error.hint}\n  (${error.code}; see: ${commandName()} explain ${error.code})`
}

/** Returns the error as JSON, for programs. Pass `exitCode` if the command has exit codes of its own. */
export function describeForPrograms(thrown: unknown, exitCode?: number): Record<string, unknown> {
  const error = understood(thrown)
  if (!(error instanceof SkeinError)) {
    return { error: { code: 'internal', message: error instanceof Error ? error.message : String(error) } }
  }
  const { code, message, hint, retryable } = error
  return { error: { code, message, hint, retryable, exitCode: exitCode ?? exitCodeFor(code) } }
}
