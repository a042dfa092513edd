/** `skein site status`: prints the status that the agent saved last. It needs neither the cluster nor the lock. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatDuration, formatSize } from '../../ops/health/index.ts'
import { peerOf, readLink, type Link } from '../../ops/node/sites/index.ts'
import type { LinkStatus } from '../../ops/sites/index.ts'
import { EXIT, refuse } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { printable } from '../printable.ts'
import { argumentsOf, required } from './directory.ts'

export const STATUS_FILE = 'status.json'

/** How long a visit may take, beyond three periods, before the agent counts as stopped. */
const GRACE_MS = 30_000

/** `everyMs` is absent after `--once`, and both are absent in the file of a release before 0.9.0. */
export type SavedStatus = LinkStatus & { readonly savedMs?: number; readonly everyMs?: number | undefined }

const isOverdue = ({ savedMs = 0, everyMs = Infinity }: SavedStatus): boolean =>
  Date.now() > savedMs + 3 * everyMs + GRACE_MS

export function status(parsed: Parsed, output: Output): number {
  argumentsOf(parsed)
  const directory = required(parsed, 'dir', 'DIR')
  const link = readLink(directory)
  const path = join(directory, STATUS_FILE)
  const saved = existsSync(path) ? readStatus(path) : undefined
  printStatus(link, saved, output)
  const isFailing = saved === undefined || saved.errors.length > 0 || isOverdue(saved)
  return parsed.flag('check') && isFailing ? EXIT.refused : EXIT.ok
}

function readStatus(path: string): SavedStatus {
  const text = readFileSync(path, 'utf8')
  try {
    return JSON.parse(text) as SavedStatus
  } catch {
    return refuse('data-corrupt', `${path} is damaged`, 'The next skein site sync writes it again.')
  }
}

export function printStatus(link: Link, saved: SavedStatus | undefined, output: Output): void {
  const peer = peerOf(link)
  if (output.json) return output.object({ space: link.space, site: link.self, peer, ...saved })
  const lines = saved === undefined ? ['not synced yet'] : linesOf(saved)
  for (const [i, line] of lines.entries())
    output.print(printable(i === 0 ? `${link.space} with ${peer}: ${line}` : `  ${line}`).replaceAll('\u00a0', ' '))
}

const ageOf = (ms: number): string => formatDuration(Math.max(0, Date.now() - ms))
const bundlesText = (count: number): string => `${count} bundle${count === 1 ? '' : 's'}`

function linesOf(saved: SavedStatus): readonly string[] {
  const { heardMs, savedMs, unreadSinceMs, unacknowledged, waiting, refusedFiles, refusals, errors } = saved
  const heard = heardMs === undefined ? 'not heard yet' : `last heard ${ageOf(heardMs)} ago`
  const empty =
    unreadSinceMs === undefined ? 'all acknowledged' : `unknown: the cluster was not read for ${ageOf(unreadSinceMs)}`
  const { bundles, bytes, oldestMs = Date.now() } = unacknowledged
  const outstanding = `${bundlesText(bundles)} (${formatSize(bytes)}) unacknowledged, the oldest for ${ageOf(oldestMs)}`
  const waitingText = `${bundlesText(waiting)} ${waiting === 1 ? 'waits' : 'wait'} for an earlier one`
  const refused =
    refusedFiles === 0 ? '' : `, ${refusedFiles} ${refusedFiles === 1 ? 'file was' : 'files were'} refused`
  return [
    savedMs === undefined ? heard : `${heard}, last visit ${ageOf(savedMs)} ago`,
    `out  ${bundles === 0 ? empty : outstanding}`,
    `in   ${waiting === 0 ? 'nothing waits' : waitingText}${refused}`,
    ...refusals.map(({ name, why: reason }) => `     ${name}: ${reason}`),
    ...errors.map((error) => `error: ${error}`),
    ...(isOverdue(saved) ? ['error: the agent has stopped or hangs, so this status is outdated'] : []),
  ]
}
