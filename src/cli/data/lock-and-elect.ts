/** `skein lock` and `skein elect`. They compete for the same locks and elections as etcdctl and as Skein's client. */
import { constants } from 'node:os'
import { DEFAULT_TTL_SECONDS, SkeinError } from '../../platform/base/index.ts'
import type { Client, Held } from '../../client/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { listLocks } from './lock-list.ts'
import { commandName } from '../command-name.ts'
import { duration, flag, secondsOf, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import { onStdoutClosed, toJson, type Output } from '../output.ts'
import { listenForStop, runGuarded, type StopSignals } from '../../ops/node/index.ts'
import { durationText } from '../duration.ts'

const HOLD_OPTIONS: OptionSpecs = {
  ttl: duration(
    `lease TTL: how long others wait if this command crashes (default ${durationText(DEFAULT_TTL_SECONDS * 1_000)})`,
    { unitMs: 1_000 },
  ),
  wait: duration('how long to wait for the lock or the leadership; 0 tries once (default: no limit)'),
}
export const LOCK_OPTIONS: OptionSpecs = HOLD_OPTIONS
export const ELECT_OPTIONS: OptionSpecs = {
  ...HOLD_OPTIONS,
  listen: flag('observe the election, and print each new leader'),
}

const MAX_TTL_SECONDS = 9_000_000_000
/** The longest time from SIGTERM to SIGKILL for a program without its lock. */
const MAX_GRACE_MS = 2_000
/** A shorter wait may be over before the command has connected, so a try without a limit precedes it. */
const SHORT_WAIT_MS = 1_000
/** Shells report death by a signal as 128 plus the signal number. */
const SIGNAL_EXIT = 128

const SPAWN_ERROR_TEXTS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such program',
  EACCES: 'it is not executable for this user',
}

/** `skein lock`: holds a lock until Ctrl-C, or while a child command runs, whose exit code it then returns. */
export async function lock(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [name, ...command] = parsed.positionals
  if (name === undefined) usage(`usage: ${commandName()} lock NAME [-- COMMAND ARGUMENT…] | lock list [NAME]`)
  // `skein lock list` lists locks. With `--` (`lock -- list`, `lock list -- COMMAND`), it acquires a lock named "list".
  if (name === 'list' && parsed.literals === 0) {
    warnIfGiven(parsed, Object.keys(LOCK_OPTIONS), 'when it lists locks')
    return listLocks(client, command, output)
  }
  rejectEmptyName(name, 'lock')
  return whileHolding(
    parsed,
    output,
    (options) => client.lock(name, options),
    async (held, signals) => {
      if (command.length > 0) return runHolding(held, command, signals, ttlOf(parsed), output)
      printHeld(held, output)
      return untilStoppedOrLost(held, signals)
    },
  )
}

/**
 * `skein elect`: campaigns in an election and stays leader until Ctrl-C. With `--listen`, only prints each new leader.
 */
export async function elect(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [name, proposal, ...rest] = parsed.positionals
  const isListening = parsed.flag('listen')
  if (name === undefined || rest.length > 0 || (proposal === undefined) !== isListening)
    usage(`usage: ${commandName()} elect NAME PROPOSAL | elect NAME --listen`)
  rejectEmptyName(name, 'election')
  const election = client.election(name)
  if (isListening) {
    warnIfGiven(parsed, Object.keys(LOCK_OPTIONS), 'with --listen')
    return listen(election, output)
  }
  return whileHolding(
    parsed,
    output,
    (options) => election.campaign(proposal ?? '', options),
    (held, signals) => {
      printHeld(held, output, proposal)
      return untilStoppedOrLost(held, signals)
    },
  )
}

/** Rejects an empty lock or election name, which usually comes from an unset shell variable. */
function rejectEmptyName(name: string, kind: string): void {
  if (name === '')
    refuse('invalid-request', `the name of the ${kind} is empty`, 'Give it a name that all participants use.')
}

function ttlOf(parsed: Parsed): number {
  return secondsOf(parsed, 'ttl', MAX_TTL_SECONDS) ?? DEFAULT_TTL_SECONDS
}

async function whileHolding(
  parsed: Parsed,
  output: Output,
  acquire: (options: { signal: AbortSignal; ttlSeconds?: number; timeoutMs?: number }) => Promise<Held>,
  use: (held: Held, signals: StopSignals) => Promise<number>,
): Promise<number> {
  const ttlSeconds = ttlOf(parsed)
  const timeoutMs = parsed.durationMs('wait', 0, Number.MAX_SAFE_INTEGER)
  const signals = listenForStop()
  const stopped = new AbortController()
  let isStopped = false
  void signals.requested.then(() => {
    isStopped = true
    stopped.abort()
  })
  try {
    const options = { signal: stopped.signal, ttlSeconds, ...(timeoutMs !== undefined && { timeoutMs }) }
    const isShort = timeoutMs !== undefined && timeoutMs > 0 && timeoutMs < SHORT_WAIT_MS
    const held = await acquire(isShort ? { ...options, timeoutMs: 0 } : options).catch(async (error: unknown) => {
      if (isShort && error instanceof SkeinError && error.code === 'timed-out') return acquire(options)
      throw error
    })
    try {
      return await use(held, signals)
    } finally {
      await held.release()
    }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    const isTooLate = timeoutMs !== undefined && error.code === 'timed-out'
    if (!isTooLate && !(isStopped && error.code === 'cancelled')) throw error
    output.progress(`skein: ${isTooLate ? error.message : 'stopped while waiting'}; nothing is held`)
    return EXIT.refused
  } finally {
    signals.release()
  }
}

function printHeld(held: Held, output: Output, proposal?: string): void {
  if (output.json) output.object({ key: held.key, token: held.token, ...(proposal !== undefined && { proposal }) })
  else {
    output.print(held.key)
    if (proposal !== undefined) output.print(proposal)
  }
  output.progress(`skein: held, with fencing token ${held.token}, until Ctrl-C`)
}

/** Resolves when the lock or the leadership is lost. */
function lossOf({ signal }: Held): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

async function untilStoppedOrLost(held: Held, signals: StopSignals): Promise<number> {
  const isLost = await Promise.race([lossOf(held).then(() => true), signals.requested.then(() => false)])
  if (!isLost) return EXIT.ok
  if (held.signal.reason instanceof SkeinError) throw held.signal.reason
  return EXIT.refused
}

/**
 * Runs a program while holding the lock, and terminates its process tree if the lock is lost. It may still write
 * before it exits, so the protected resource should check the fencing token.
 */
async function runHolding(
  held: Held,
  command: readonly string[],
  signals: StopSignals,
  ttlSeconds: number,
  output: Output,
): Promise<number> {
  const [program = '', ...words] = command
  const token = String(held.token)
  const skeinVariables = { SKEIN_LOCK_KEY: held.key, SKEIN_LOCK_TOKEN: token }
  // Also set the environment variables of `etcdctl lock`, so that scripts written for it keep working.
  const etcdVariables = { ETCD_LOCK_KEY: held.key, ETCD_LOCK_REV: token }
  const env = { ...process.env, ...skeinVariables, ...etcdVariables }
  const report = (message: string): void =>
    output.progress(output.json ? toJson({ notice: message }) : `skein: ${message}`)
  // At once, because the program may be slow to exit, or impossible to end.
  const onLost = (): void => report(`the lock is lost: ending ${program}`)
  held.signal.addEventListener('abort', onLost)
  // If this process dies, its lease has two thirds of the TTL left. The program must have ended by then.
  const graceMs = Math.min(MAX_GRACE_MS, (ttlSeconds * 1_000) / 3)
  const guard = {
    lost: held.signal,
    stopRequested: signals.requested,
    graceMs,
    remainingMs: held.remainingMs,
    onSurvivor: report,
  }
  const { code, signal } = await runGuarded(program, words, { stdio: 'inherit', env }, guard)
    .catch((error: NodeJS.ErrnoException) =>
      refuse(
        'not-found',
        `${program} cannot be run: ${SPAWN_ERROR_TEXTS[error.code ?? ''] ?? error.message}`,
        'Check the command after --.',
      ),
    )
    .finally(() => held.signal.removeEventListener('abort', onLost))
  if (held.signal.reason instanceof SkeinError) throw held.signal.reason
  return code ?? (signal === null ? EXIT.refused : SIGNAL_EXIT + constants.signals[signal])
}

async function listen(election: ReturnType<Client['election']>, output: Output): Promise<number> {
  const signals = listenForStop()
  const stopped = new AbortController()
  void signals.requested.then(() => stopped.abort())
  onStdoutClosed(() => stopped.abort())
  try {
    for await (const leader of election.observe({ signal: stopped.signal })) {
      if (output.json) output.object({ key: leader?.key, leader: leader?.text, token: leader?.token })
      else if (leader === undefined) output.progress('skein: no leader')
      else {
        output.print(leader.key)
        output.print(leader.text)
      }
    }
    return EXIT.ok
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'cancelled') return EXIT.ok
    throw error
  } finally {
    signals.release()
  }
}
