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

export function status(parsed: Parsed, output: Output): number {
  argumentsOf(parsed)
  const directory = required(parsed, 'dir', 'DIR')
  const link = readLink(directory)
  const path = join(directory, STATUS_FILE)
  printStatus(link, existsSync(path) ? readStatus(path) : undefined, output)
  return EXIT.ok
}

function readStatus(path: string): LinkStatus {
  const text = readFileSync(path, 'utf8')
  try {
    return JSON.parse(text) as LinkStatus
  } catch {
    return refuse('data-corrupt', `${path} is damaged`, 'The next skein site sync writes it again.')
  }
}

export function printStatus(link: Link, saved: LinkStatus | undefined, output: Output): void {
  const peer = peerOf(link)
  if (output.json) return output.object({ space: link.space, site: link.self, peer, ...saved })
  const lines = saved === undefined ? ['not synced yet'] : linesOf(saved)
  for (const [i, line] of lines.entries())
    output.print(printable(i === 0 ? `${link.space} with ${peer}: ${line}` : `  ${line}`).replaceAll('\u00a0', ' '))
}

const ageOf = (ms: number): string => formatDuration(Math.max(0, Date.now() - ms))
const bundlesText = (count: number): string => `${count} bundle${count === 1 ? '' : 's'}`

function linesOf({ heardMs, unacknowledged, waiting, refusedFiles, refusals, errors }: LinkStatus): readonly string[] {
  const { bundles, bytes, oldestMs = Date.now() } = unacknowledged
  const outstanding = `${bundlesText(bundles)} (${formatSize(bytes)}) unacknowledged, the oldest for ${ageOf(oldestMs)}`
  const waitingText = `${bundlesText(waiting)} ${waiting === 1 ? 'waits' : 'wait'} for an earlier one`
  const refused =
    refusedFiles === 0 ? '' : `, ${refusedFiles} ${refusedFiles === 1 ? 'file was' : 'files were'} refused`
  return [
    heardMs === undefined ? 'not heard yet' : `last heard ${ageOf(heardMs)} ago`,
    `out  ${bundles === 0 ? 'all acknowledged' : outstanding}`,
    `in   ${waiting === 0 ? 'nothing waits' : waitingText}${refused}`,
    ...refusals.map(({ name, why: reason }) => `     ${name}: ${reason}`),
    ...errors.map((error) => `error: ${error}`),
  ]
}
