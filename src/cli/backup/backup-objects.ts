/** `skein backup TARGET --all-spaces --files`: an incremental backup of all spaces and objects. */
import { count, formatSize } from '../../ops/health/index.ts'
import { clusterSource, describeStale, saveCluster, storedName, type SaveReport } from '../../ops/backup/index.ts'
import { connectObjectBackup } from '../../client/index.ts'
import { withAdoptCommand } from './adopt.ts'
import { withClient } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { isBucket, settingsOf } from './s3-settings.ts'
import { sourceOptions } from './sources.ts'
import { lockHolder, targetAt } from './targets.ts'

export async function saveWithObjects(parsed: Parsed, output: Output, place: string): Promise<number> {
  const open = await targetAt(place, parsed, output)
  const s3 = isBucket(place) ? settingsOf(place, parsed) : undefined
  const inS3 = s3 && { s3Prefix: storedName(`${s3.bucket}/${s3.prefix}`) }
  return withClient(parsed, async (client, { world, endpoints, options }) => {
    const target = await open(world)
    const source = await clusterSource(client, sourceOptions(parsed))
    const files = connectObjectBackup(world, { ...options, endpoints: endpoints.addresses })
    try {
      const backup = { ...source, files, ...lockHolder(output), ...inS3 }
      const report = await saveCluster({ world, target }, backup).catch((error: unknown) => {
        throw withAdoptCommand(error, parsed, place)
      })
      printReport(output, report)
      if (report.isInsideCluster)
        output.progress(
          `warning: ${place} is a bucket of the cluster itself. The backup would be lost with the cluster, and each one also saves the earlier ones. Use a bucket elsewhere.`,
        )
      if (report.lacksFiles !== undefined) return EXIT.withoutFiles
      // A backup that lacks some object chunks or writes does not update the cluster's last-backup time.
      if (report.lostChunks > 0 || report.moment.staleSpaces !== undefined) return EXIT.withoutSome
      // Failing to record the backup's time does not fail the backup.
      await files.noteBackup().catch(({ message }: Error) => {
        output.progress(
          `The cluster could not record the time of this backup, and may report the last one as old: ${message}`,
        )
      })
      return EXIT.ok
    } finally {
      files.close()
    }
  })
}

function printReport(
  output: Output,
  { name, moment, chunks, sentChunks, sentBytes, lostChunks, lacksFiles }: SaveReport,
): void {
  const spaces = moment.spaces.map((space) => space.name)
  const { files, staleSpaces } = moment
  if (output.json)
    return output.object({
      moment: name,
      spaces,
      ...(files !== undefined && { files: files.count, bytes: files.bytes }),
      chunks,
      sentChunks,
      sentBytes,
      lostChunks,
      ...(staleSpaces !== undefined && { staleSpaces }),
      ...(lacksFiles !== undefined && { lacksFiles: lacksFiles.message }),
    })
  const what = files === undefined ? '' : `, and ${count(files.count, 'object')} with ${formatSize(files.bytes)}`
  output.print(`${name}: ${spaces.join(', ')}${what}`)
  output.print(`  sent ${sentChunks} of ${count(chunks, 'chunk')}, ${formatSize(sentBytes)}`)
  if (lostChunks > 0)
    output.print(
      `  No server could provide ${count(lostChunks, 'chunk')}. skein backup check names the objects that need them.`,
    )
  for (const stale of staleSpaces ?? []) output.print(`  Incomplete: ${describeStale(stale)}`)
  if (lacksFiles !== undefined) output.print(`  The objects are not in it: ${lacksFiles.message}`)
}
