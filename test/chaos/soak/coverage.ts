/**
 * Counts the cases without which the soak's checkers would pass on an idle system. The applications report some of them
 * and are killed, so all are appended to a file in the cluster's directory.
 */
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'

const CASES = [
  'jobs retried after an error',
  'jobs redelivered',
  'stalled BullMQ jobs',
  'BullMQ flows',
  'cron ticks',
  'stops with a running handler',
  'stops that kept the quorum',
  'transfers across partitions',
  'list transactions',
  'verified downloads',
  'packs written',
  'packs reclaimed',
] as const
export type Case = (typeof CASES)[number]

const fileIn = (directory: string): string => join(directory, 'coverage')

export function recordCase(directory: string, name: Case, times: number = 1): void {
  appendFileSync(fileIn(directory), `${name}\n`.repeat(times))
}

export const resetCoverage = (directory: string): void => rmSync(fileIn(directory), { force: true })

export function readCoverage(directory: string): ReadonlyMap<Case, number> {
  const lines = existsSync(fileIn(directory)) ? readFileSync(fileIn(directory), 'utf8').split('\n') : []
  return new Map(CASES.map((name) => [name, lines.filter((line) => line === name).length]))
}
