/** `skein backup rollback`: makes an earlier moment the newest of a single server's archive. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CLUSTER_KEY_FILE } from '../../../cluster/member/index.ts'
import { adopt, refuseCluster, soleMember, timeText } from '../../../ops/archive/index.ts'
import type { MemberSurvey } from '../../../ops/archive/index.ts'
import { withDisk } from '../../../ops/node/backup-files/index.ts'
import { clockRevision, printBacklog } from '../../../ops/restore/index.ts'
import { hexKeyOfFile, quote, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { commandLine } from '../../command-name.ts'
import { EXIT, usage } from '../../exit.ts'
import type { Parsed } from '../../options.ts'
import type { Output } from '../../output.ts'
import { targetOptions } from '../restore-advice.ts'
import { NOTHING_CHANGED } from '../restore-plan.ts'
import { download, printMoment, withScratch, type Download, type Restored } from './download.ts'
import { printLostObjects } from './lost-objects.ts'
import { archiveAt, clockSideOf, momentOf } from './open.ts'
import { withPrivateServer } from './private-server.ts'
import { prepareCopy } from './restore.ts'
import { findSetAside, printSetAside, type LaterWrites } from './set-aside.ts'

export async function rollBack(location: string, parsed: Parsed, output: Output): Promise<number> {
  const atMs = momentOf(parsed) ?? usage('skein backup rollback needs --at TIME')
  const [isDryRun, pausesQueues] = [parsed.flag('dry-run'), !parsed.flag('no-pause-queues')]
  return withDisk(async (world) => {
    const archive = await archiveAt(world, location, parsed, output)
    const member = soleMember(archive) ?? refuseCluster(location)
    const revisions = { minRevision: clockRevision(world.clock.wallMs()) }
    const request = { archive, atMs, clockSide: clockSideOf(parsed), output, revisions }
    return withScratch(async (scratch) => {
      const { copy, spaces, lostObjects } = await prepareCopy(world, request, pausesQueues, join(scratch, 'earlier'))
      const lastMs = isDryRun ? (member.head?.state.atMs ?? atMs) : await replaceHistory(world, request, member, copy)
      const setAside = await compare(world, { ...request, atMs: lastMs }, member, copy, join(scratch, 'later'))
      printMoment(request, copy)
      printLostObjects(output, lostObjects)
      const arePaused = printBacklog({ output, commandLine, isDryRun, pausesQueues }, spaces)
      if (output.json)
        output.object({
          event: 'rolled-back',
          dryRun: isDryRun,
          atMs: copy.atMs,
          lastMs,
          setAside,
          spaces,
          lostObjects,
        })
      else {
        output.print(
          `${isDryRun ? 'This would set' : 'This has set'} aside all later writes, up to ${timeText(lastMs)}:`,
        )
        printSetAside(output, setAside ?? [])
        const words = ['restore', location, '--at', timeText(lastMs), '--data', './later', ...targetOptions(parsed)]
        output.print(`For the retention, they stay restorable: ${commandLine(words.map(quote).join(' '))}`)
        output.print(isDryRun ? NOTHING_CHANGED : 'Now restart the application, on an empty directory.')
      }
      return !arePaused ? EXIT.refused : copy.isInHole || lostObjects.length > 0 ? EXIT.withoutSome : EXIT.ok
    })
  })
}

/** Takes the archive from its writer, and sends an image of the copy. Resolves with the last moment of the old history. */
async function replaceHistory(
  world: World,
  { archive: { store, location }, output }: Download,
  { archive }: MemberSurvey,
  copy: Restored,
): Promise<number> {
  const { files } = archive
  let isWaiting = false
  const onWait = (): void => {
    if (!isWaiting)
      output.progress('waiting for the running server, if there is one: stop it, unless it has `handOver`')
    isWaiting = true
  }
  const lastMs = await adopt({ members: [archive], store, dataDirectory: copy.directory, onWait, waitsForStop: true })
  output.progress(`sending an image to ${location}`)
  // The image of an encrypted archive has the cluster key, which must stay the store's.
  const keyFile = join(copy.directory, CLUSTER_KEY_FILE)
  const clusterKey = existsSync(keyFile) ? hexKeyOfFile(readFileSync(keyFile)) : undefined
  // Such a server starts only once its image is complete. It keeps the reservation, and prunes nothing.
  const handOver = !files.of.isSingleWriter
  const backup = { to: location, handOver, acknowledge: 'archive', keepMs: Infinity } as const
  const options = {
    backup,
    openArchiveTarget: async () => ({ ...files.of, keepsReservation: true }),
    ...(clusterKey && { clusterKey }),
  }
  await withPrivateServer(world, copy, async () => undefined, options)
  return lastMs
}

/** Undefined if the later moment cannot be read, which may be the reason for the rollback. */
async function compare(
  world: World,
  request: Download,
  member: MemberSurvey,
  earlier: Restored,
  directory: string,
): Promise<readonly LaterWrites[] | undefined> {
  try {
    const later = await download({ ...request, clockSide: 'after' }, member, directory)
    const find = async (kept: Parameters<typeof findSetAside>[0]): Promise<readonly LaterWrites[]> =>
      withPrivateServer(world, later, async ({ client }) => findSetAside(kept, client, earlier.revision ?? Infinity))
    return await withPrivateServer(world, earlier, async ({ client }) => find(client), { backup: false })
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    request.output.progress(`warning: cannot list the later writes: ${error.message}`)
    return undefined
  }
}
