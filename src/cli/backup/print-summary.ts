/** Prints the summary of a backup file. */
import type { BackupSummary } from '../../cluster/member/index.ts'
import { toHex } from '../../platform/base/index.ts'
import { isAvailableBackup, isShardedBackup } from '../../ops/backup/formats/index.ts'
import { allSpaceFilesIn, readManifest } from '../../ops/node/backup-files/index.ts'
import { EXIT } from '../exit.ts'
import type { Output } from '../output.ts'
import type { EtcdFileSummary } from '../../ops/restore/index.ts'

import { count } from '../../ops/health/index.ts'

export const WITHOUT_OBJECTS = 'This backup has no objects, buckets or access keys: only its spaces were saved.'

/** `what` (a path) and `how` (such as "written") form the first line of the printed summary. */
export function printSummary(output: Output, file: string, summary: BackupSummary, action: string): number {
  const { revision, compactedRevision, pairs, sizeBytes, sha256, clusterId, index, term } = summary
  if (output.json) {
    const fields = { revision, compactedRevision, records: pairs, sizeBytes, sha256: toHex(sha256) }
    output.object({ file, ...fields, cluster: clusterId, index, term })
    return EXIT.ok
  }
  output.print(`${file} ${action}`)
  if (isAvailableBackup(summary)) output.print('  values of an available space')
  else if (isShardedBackup(summary)) output.print('  keys of a sharded space')
  else output.print(`  revision ${revision}${compactedRevision < 0 ? '' : `, compacted at ${compactedRevision}`}`)
  output.print(`  ${pairs} records, ${sizeBytes} bytes in the backup`)
  const position = isAvailableBackup(summary) || isShardedBackup(summary) ? '' : ` at index ${index} of its log`
  output.print(`  of cluster ${clusterId.toString(16)}${position}`)
  output.print(`  sha256 ${toHex(sha256)}`)
  return EXIT.ok
}

/** Says so if the spaces in a directory of backup files were saved at different times. */
export async function printIfNoInstant(directory: string, output: Output): Promise<void> {
  const instant = allSpaceFilesIn(directory).length > 0 ? readManifest(directory)?.instant : undefined
  if (instant?.isCommon !== false) return
  const { describeNoInstant } = await import('../../ops/backup/index.ts')
  output.progress(describeNoInstant(instant.reason ?? ''))
}

/** Prints the summary of an etcd snapshot or data directory. A restore passes its own, possibly bumped, revisions. */
export function printEtcdSummary(
  output: Output,
  file: string,
  action: string,
  etcd: EtcdFileSummary,
  { revision, compactedRevision }: Pick<BackupSummary, 'revision' | 'compactedRevision'> = etcd,
): number {
  const { version, kind: _kind, ...counts } = etcd
  if (output.json) {
    output.object({ file, ...counts, revision, compactedRevision, etcd: version })
    return EXIT.ok
  }
  const { keys, versions, leases, users } = counts
  output.print(`${file} ${action}`)
  output.print(`  revision ${revision}${compactedRevision < 0 ? '' : `, compacted at ${compactedRevision}`}`)
  const leasesAndUsers = `${count(leases, 'lease')}, ${count(users, 'user')}`
  output.print(`  ${count(keys, 'key')} in ${count(versions, 'version')}, ${leasesAndUsers}`)
  return EXIT.ok
}
