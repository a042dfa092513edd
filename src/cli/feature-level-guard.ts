/**
 * Warns when a command raises the cluster feature level (which gates new features), so that older releases can no
 * longer run in the cluster. Asks for confirmation on a terminal, and never blocks a script.
 */
import { createInterface } from 'node:readline/promises'
import { describeLevel, firstVersionWith, MAX_SUPPORTED_LEVEL, LEVELS, RELEASED } from '../platform/base/index.ts'
import type { CommandSession, SessionGuard } from './client-session.ts'
import { refuse } from './exit.ts'
import type { LevelNeed } from './feature-level-needs.ts'
import { toJson, type Output } from './output.ts'

const STATUS_MS = 3_000

/** Resolves with true if the operator confirms. */
export type Confirm = () => Promise<boolean>

/** Returns a y/N prompt, or undefined if the session is not interactive. */
export function terminalConfirm({ json, terminal }: Output): Confirm | undefined {
  const { stdin, stderr } = process
  if (json || !terminal || !stdin.isTTY || !stderr.isTTY) return undefined
  return async () => {
    const lines = createInterface({ input: stdin, output: stderr })
    const closed = new Promise<string>((done) => lines.once('close', () => done('')))
    const response = await Promise.race([lines.question('Continue? [y/N] ').catch(() => ''), closed])
    lines.close()
    return /^y(?:es)?$/i.test(response.trim())
  }
}

/** Lists the releases that can run at cluster feature level `from` but not at `to`. Empty if there are none. */
const excludedReleases = (from: number, to: number): string =>
  RELEASED.filter(({ level }) => level >= from && level < to)
    .map(({ version }) => version)
    .join(', ')

export function levelGuard({ feature, isUncertain }: LevelNeed, output: Output, confirm?: Confirm): SessionGuard {
  const needed = LEVELS[feature]
  // Warn only once, although one command may connect to the cluster several times.
  let isAnnounced = false
  const announce = async (level: number): Promise<void> => {
    const releases = excludedReleases(level, needed)
    // No advance warning with --json: if the command fails, programs expect only the error object on stderr.
    if (isAnnounced || releases === '' || output.json || (isUncertain && confirm === undefined)) return
    isAnnounced = true
    output.progress(
      `skein: this command ${isUncertain ? 'may need up to' : 'needs'} cluster feature ${describeLevel(needed)}, and the cluster has level ${level}. Raising it prevents a rollback to ${releases}.`,
    )
    if (confirm !== undefined && !(await confirm()))
      refuse(
        'cancelled',
        'raising the cluster feature level was not confirmed, so nothing was changed',
        'To continue, add --yes.',
      )
  }
  return async (session, run) => {
    const before = await Promise.any(levelsOf(session)).catch(() => undefined)
    if (before === undefined || excludedReleases(before, MAX_SUPPORTED_LEVEL) === '') return run()
    await announce(before)
    try {
      return await run()
    } finally {
      // Even a failed command may have raised the feature level. Ask all endpoints for it, because a follower may lag.
      const levels = await Promise.all(levelsOf(session).map((level) => level.catch(() => before)))
      report(before, Math.max(...levels), output)
    }
  }
}

function report(from: number, to: number, output: Output): void {
  const releases = excludedReleases(from, to)
  if (releases === '') return
  const message = `the cluster feature level has risen from ${from} to ${to}: a rollback to ${releases} is no longer possible, and servers need ${firstVersionWith(to)} or newer`
  output.progress(output.json ? toJson({ event: 'level-raised', from, to, message }) : `skein: ${message}`)
}

/** Fetches the cluster feature level from each endpoint. etcd has none, and counts as the highest level. */
function levelsOf({ connect, endpoints: { addresses }, options }: CommandSession): readonly Promise<number>[] {
  const client = connect({ ...options, endpoints: addresses })
  const timeoutMs = Math.min(options.timeoutMs ?? STATUS_MS, STATUS_MS)
  return addresses.map(async (address) => {
    const { level = 0, knownLevel, header } = await client.status(address, { timeoutMs })
    // A new cluster has feature level 0 only until its first leader raises it, so treat it as having the highest.
    const isNew = level === 0 && header?.revision === 1
    return knownLevel === undefined || isNew ? MAX_SUPPORTED_LEVEL : level
  })
}
