/** Runs the server of `skein server` until a signal or its supervisor stops it. */
import { SkeinError, type Failure } from '../../platform/base/index.ts'
import { CLOSE_LIMITS } from '../../ops/archive/index.ts'
import { startServer, type StartServerOptions } from '../../server/index.ts'
import {
  explainLostDisk,
  type RunningServer,
  type ServerEvent,
  type ServerOptions,
} from '../../cluster/member/index.ts'
import { keepOutOfGit, type Diagnostics } from '../../platform/world/index.ts'
import { openNodeWorld, readPageFiles } from '../../platform/world/node/index.ts'
import { shortReason } from '../../ops/doctor/index.ts'
import { tlsHint } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import type { Output } from '../output.ts'
import { STOP_SIGNALS } from '../../ops/node/index.ts'
import { collectLessOften } from './garbage.ts'

/**
 * Exit after this long even if graceful shutdown is unfinished: `skein up` promises to stop all servers within two
 * seconds.
 */
const STOP_LIMIT_MS = 1_600

export function serve(
  options: StartServerOptions,
  diagnostics: Diagnostics,
  supervised: boolean,
  output: Output,
): Promise<number> {
  collectLessOften()
  return new Promise((resolve, reject) => {
    let running: RunningServer | undefined
    let ending = false
    let hasUnarchivedWrites = false
    const finish = (code: number): void => resolve(hasUnarchivedWrites && code === EXIT.ok ? EXIT.refused : code)
    const world = openNodeWorld({
      diagnostics,
      onFail: (violation) => {
        diagnostics.log('error', 'failed', {
          invariant: violation.invariant,
          message: violation.message,
          stack: violation.stack,
        })
        output.progress(`skein server ${options.name}: ${violation.message}`)
        finish(EXIT.internal)
      },
    })
    const stop = (reason: string): void => {
      if (ending) return
      ending = true
      diagnostics.log('info', 'asked-to-stop', { why: reason })
      if (supervised) output.object({ event: 'stopping', why: reason })
      const limitMs = STOP_LIMIT_MS + (typeof options.backup === 'object' ? CLOSE_LIMITS.totalMs : 0)
      setTimeout(() => finish(EXIT.ok), limitMs).unref()
      if (running === undefined) finish(EXIT.ok)
      else running.stop(() => finish(EXIT.ok))
    }
    for (const signal of STOP_SIGNALS) process.on(signal, () => stop(signal))
    if (supervised) {
      const supervisorEnded = (): void => stop('the supervisor ended')
      process.stdin.on('end', supervisorEnded).on('close', supervisorEnded).on('error', supervisorEnded)
      process.stdin.resume()
    }
    startServer(
      world,
      options,
      (event) => {
        if (event.type === 'removed' && event.reason.code !== 'handed-over') return reject(new SkeinError(event.reason))
        hasUnarchivedWrites ||= event.type === 'warning' && event.isFinal === true
        const message = eventMessage(event, options, supervised)
        if (message !== undefined) output.progress(`skein server ${options.name}: ${message}`)
        return event.type === 'removed' ? finish(EXIT.ok) : undefined
      },
      (result) => {
        if (!result.ok) return reject(notStarted(result.error, options))
        running = result.value
        // The supervisor's own `.gitignore` covers its servers.
        if (!supervised) keepOutOfGit(world.disk, options.dataDirectory, () => {})
        if (output.json) output.object({ event: 'serving', name: options.name, address: running.address })
        else output.print(`serving ${options.name} at ${running.address}`)
        if (ending) running.stop(() => finish(EXIT.ok))
        return undefined
      },
      readPageFiles(import.meta.url),
    )
  })
}

/** Builds the error of a failed start. Adds a hint if only one side of a join uses TLS, or names etcd's flags. */
function notStarted(reason: Failure, { join, tls, listeners }: ServerOptions): SkeinError {
  if (reason.code === 'address-in-use' && listeners !== undefined)
    return new SkeinError({ ...reason, hint: 'Stop it, or change the --listen-*-urls flag that names this address.' })
  const error = new SkeinError(reason)
  const hint = join && reason.code === 'unreachable' ? tlsHint(shortReason(error), tls !== undefined) : undefined
  return hint === undefined ? error : new SkeinError({ ...reason, hint })
}

/** Returns the stderr message for a server event, if it needs one. */
function eventMessage(event: ServerEvent, options: ServerOptions, supervised: boolean): string | undefined {
  // Under `skein up`, hide warnings: it always passes the initial member list, so one that this is outdated would only
  // confuse.
  if (event.type === 'warning') return supervised ? undefined : event.message
  if (event.type === 'restoring' || event.type === 'restored') return event.message
  if (event.type === 'removed') return event.reason.message
  if (event.type !== 'peer-refused') return undefined
  const lost = explainLostDisk(event.reason, options.name, options.advertise ?? options.listen)
  return lost === undefined ? event.reason.message : `${lost.message}\n  ${lost.hint}`
}
