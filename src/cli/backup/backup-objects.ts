/** `skein backup create TARGET`: an incremental backup of all spaces and objects. */
import { count, formatSize } from '../../ops/health/index.ts'
import {
  clusterSource,
  describeNoInstant,
  describeStale,
  rescueSource,
  saveCluster,
  storedName,
  type BackupSource,
  type SaveReport,
} from '../../ops/backup/index.ts'
import { openTemporarySorter } from '../../ops/node/backup/index.ts'
import { s3SettingsOf } from '../../ops/node/targets/index.ts'
import { connectObjectBackup, type ObjectBackupCalls } from '../../client/index.ts'
import type { World } from '../../platform/world/index.ts'
import { withAdoptCommand } from './adopt.ts'
import { withClient } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { withRescue } from './rescue.ts'
import { isBucket, settingsOf } from './s3-settings.ts'
import { sourceOptions } from './sources.ts'
import { lockHolder, targetAt } from './targets.ts'

export async function saveWithObjects(parsed: Parsed, output: Output, location: string): Promise<number> {
  const openTarget = await targetAt(location, parsed, output)
  const s3 = isBucket(location) ? s3SettingsOf(location, settingsOf(parsed)) : undefined
  const inS3 = s3 && { s3Prefix: storedName(`${s3.bucket}/${s3.prefix}`) }
  const readOptions = sourceOptions(parsed, output)
  /** `cluster` records the time of a complete backup. */
  const save = async (
    world: World,
    open: () => Promise<Omit<BackupSource, 'owner'>>,
    cluster: ObjectBackupCalls | undefined,
  ): Promise<number> => {
    const target = await openTarget(world)
    const backup = { ...(await open()), ...lockHolder(output), ...inS3 }
    const report = await saveCluster({ world, target, openSorter: openTemporarySorter }, backup).catch(
      (error: unknown) => {
        throw withAdoptCommand(error, parsed, location)
      },
    )
    printReport(output, report)
    if (report.isInsideCluster)
      output.progress(
        `warning: ${location} is a bucket of the cluster itself. The backup would be lost with the cluster, and each one also saves the earlier ones. Use a bucket elsewhere.`,
      )
    if (report.lacksObjects !== undefined) return EXIT.withoutFiles
    // A backup that lacks some object chunks or writes does not update the cluster's last-backup time.
    if (report.lostChunks > 0 || report.manifest.staleSpaces !== undefined) return EXIT.withoutSome
    // Failing to record the backup's time does not fail the backup.
    const lacksInstant = report.manifest.instant?.isCommon === false
    await cluster?.noteBackup({ lacksInstant }).catch(({ message }: Error) => {
      output.progress(
        `The cluster could not record the time of this backup, and may report the last one as old: ${message}`,
      )
    })
    return EXIT.ok
  }
  if (readOptions.serializable)
    return withRescue(
      parsed,
      output,
      () => true,
      async ({ world, survivors, isCurrent }) =>
        save(world, async () => rescueSource(survivors, readOptions), isCurrent ? survivors[0].objects : undefined),
    )
  return withClient(parsed, async (client, { world, endpoints, options }) => {
    const objectCalls = connectObjectBackup(world, { ...options, endpoints: endpoints.addresses })
    try {
      return await save(
        world,
        async () => ({ ...(await clusterSource(client, readOptions)), files: objectCalls }),
        objectCalls,
      )
    } finally {
      objectCalls.close()
    }
  })
}

function printReport(
  output: Output,
  { name, manifest, chunks, sentChunks, sentBytes, lostChunks, lacksObjects }: SaveReport,
): void {
  const spaces = manifest.spaces.map((space) => space.name)
  const { files, staleSpaces, instant } = manifest
  if (output.json)
    return output.object({
      moment: name,
      spaces,
      ...(files !== undefined && { files: files.count, bytes: files.bytes }),
      chunks,
      sentChunks,
      sentBytes,
      lostChunks,
      instant,
      ...(staleSpaces !== undefined && { staleSpaces }),
      ...(lacksObjects !== undefined && { lacksFiles: lacksObjects.message }),
    })
  const objectsText = files === undefined ? '' : `, and ${count(files.count, 'object')} with ${formatSize(files.bytes)}`
  output.print(`${name}: ${spaces.join(', ')}${objectsText}`)
  output.print(`  sent ${sentChunks} of ${count(chunks, 'chunk')}, ${formatSize(sentBytes)}`)
  if (lostChunks > 0)
    output.print(
      `  No server could provide ${count(lostChunks, 'chunk')}. skein backup verify names the objects that need them.`,
    )
  if (instant?.isCommon === false) output.print(`  ${describeNoInstant(instant.reason)}`)
  for (const stale of staleSpaces ?? []) output.print(`  Incomplete: ${describeStale(stale)}`)
  if (lacksObjects !== undefined) output.print(`  The objects are not in it: ${lacksObjects.message}`)
  output.print('  No backup has incomplete uploads, or the cluster key: keep that elsewhere.')
}
