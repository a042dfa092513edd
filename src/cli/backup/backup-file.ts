/** Reads backup files, for the commands that write, check and restore them. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { BackupSummary } from '../../cluster/member/index.ts'
import { toHex } from '../../platform/base/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import type { World } from '../../platform/world/index.ts'
import { isOfValues } from './backup-values.ts'
import { isOfWide } from './backup-wide.ts'
import { completed } from '../up/cluster-directory.ts'
import { EXIT, refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import type { FromEtcd } from './etcd-source.ts'

/** The ending of the files that `skein backup --all-spaces` writes into its directory. */
export const SUFFIX = '.skein'

/** Refuses a backup that does not exist. */
export function refuseMissing(file: string): void {
  if (!existsSync(file)) refuse('not-found', `there is no file ${file}`, 'Name a file that skein backup has written.')
}

/** Reads a whole backup, which checks it, and returns what it contains. */
export async function summaryOf(file: string): Promise<BackupSummary> {
  refuseMissing(file)
  const { readBackup } = await import('../../cluster/member/index.ts')
  return withDisk((world) => completed<BackupSummary>((done) => readBackup(world, resolve(file), {}, done)))
}

/** Prints what a backup contains. `how` says what was done with it. */
export function tell(output: Output, what: string, summary: BackupSummary, how: string): number {
  const { revision, compactedRevision, pairs, sizeBytes, sha256, clusterId, index, term } = summary
  if (output.json) {
    const fields = { revision, compactedRevision, records: pairs, sizeBytes, sha256: toHex(sha256) }
    output.object({ file: what, ...fields, cluster: clusterId, index, term })
    return EXIT.ok
  }
  output.print(`${what} ${how}`)
  if (isOfValues(summary)) output.print('  values of an available space')
  else if (isOfWide(summary)) output.print('  keys of a sharded space')
  else output.print(`  revision ${revision}${compactedRevision < 0 ? '' : `, compacted at ${compactedRevision}`}`)
  output.print(`  ${pairs} records, ${sizeBytes} bytes in the backup`)
  const position = isOfValues(summary) || isOfWide(summary) ? '' : ` at index ${index} of its log`
  output.print(`  of cluster ${clusterId.toString(16)}${position}`)
  output.print(`  sha256 ${toHex(sha256)}`)
  return EXIT.ok
}

/**
 * Prints what was restored from a file of etcd, or is in it. `summary` is that of the new cluster, whose revision may
 * be raised.
 */
export function tellEtcd(
  output: Output,
  what: string,
  how: string,
  etcd: FromEtcd,
  { revision, compactedRevision }: Pick<BackupSummary, 'revision' | 'compactedRevision'> = etcd,
): number {
  const { version, kind: _kind, ...found } = etcd
  if (output.json) {
    output.object({ file: what, ...found, revision, compactedRevision, etcd: version })
    return EXIT.ok
  }
  const { keys, versions, leases, users } = found
  output.print(`${what} ${how}`)
  output.print(`  revision ${revision}${compactedRevision < 0 ? '' : `, compacted at ${compactedRevision}`}`)
  const others = `${count(leases, 'lease')}, ${count(users, 'user')}`
  output.print(`  ${count(keys, 'key')} in ${count(versions, 'version')}, ${others}`)
  return EXIT.ok
}

export function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`
}

/** Calls `use` with a world whose disk is this machine's, and closes it afterwards. */
export async function withDisk<T>(use: (world: World) => Promise<T>): Promise<T> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  try {
    return await use(world)
  } finally {
    world.stop()
  }
}
