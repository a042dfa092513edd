/**
 * Counts the cases without which the soak's checkers would pass on an idle system. The applications report some of them
 * and are killed, so all are appended to a file in the cluster's directory.
 */
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'

export type Case =
  | 'jobs retried after an error'
  | 'jobs redelivered'
  | 'stalled BullMQ jobs'
  | 'BullMQ flows'
  | 'cron ticks'
  | 'stops with a running handler'
  | 'stops that kept the quorum'
  | 'transfers across partitions'
  | 'list transactions'
  | 'verified downloads'
  | 'packs written'
  | 'packs reclaimed'
  | 'outages repaired'
  | 'servers added'
  | 'servers drained and removed'
  | 'leaders moved to their zone'
  | 'reads under a lease without a quorum'
  | 'offline writes'
  | 'proxy faults'
  | 'device writes converged'
  | 'lost values returned'
  | 'site writes converged'
  | 'agents killed'
  | 'proofs verified'
  | 'notaries killed'
  | 'objects expired'
  | 'public reads'
  | 'private reads refused'
  | 'form uploads'
  | 'oversized forms refused'
  | 'transaction functions'
  | 'transaction conflicts'
  | 'job transactions'
  | 'job transaction conflicts'
  | 'steps retried'
  | 'runs woken'
  | 'runs compensated'
  | 'runs completed'
  | 'runs resumed after a lost worker'
  | 'moves to empty disks'
  | 'lost disks replaced'
  | 'archives caught up'
  | 'archives restored'
  | 'searches with matches'
  | 'ranked searches with matches'
  | 'unique values claimed'
  | 'duplicates rejected'
  | 'unique values swapped'
  | 'live pages'
  | 'indexes rebuilt'
  | 'handovers after SIGTERM'
  | 'handovers after SIGKILL'
  | 'transfers by an older release'
  | 'transfers by a newer release'
  | 'reports of migrated records'
  | 'tenants deleted'
  | 'deploys without a volume'
  | 'failed deploys'
  | 'outages of the bucket'

const fileIn = (directory: string): string => join(directory, 'coverage')

/** The file by which a process that shares its server's directory shows that it has started. */
export const startMarkerOf = (directory: string, pid: number): string => join(directory, `started-${pid}`)

export function recordCase(directory: string, name: Case, times: number = 1): void {
  appendFileSync(fileIn(directory), `${name}\n`.repeat(times))
}

export const resetCoverage = (directory: string): void => rmSync(fileIn(directory), { force: true })

export function readCoverage(directory: string, cases: readonly Case[]): ReadonlyMap<Case, number> {
  const lines = existsSync(fileIn(directory)) ? readFileSync(fileIn(directory), 'utf8').split('\n') : []
  return new Map(cases.map((name) => [name, lines.filter((line) => line === name).length]))
}
