/** `skein restore TARGET` for an archive: into a single server's directory, or through a backup snapshot. */
import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { completeCopy, discardCopy, refuseCluster, requireNoData, revisionAfter } from '../../../ops/archive/index.ts'
import { soleMember, withPendingIdentity } from '../../../ops/archive/index.ts'
import { withDisk } from '../../../ops/node/backup-files/index.ts'
import {
  clockRevision,
  countBacklog,
  inspectCluster,
  pauseAllQueues,
  printBacklog,
} from '../../../ops/restore/index.ts'
import type { SpaceBacklog } from '../../../ops/restore/index.ts'
import { quote, SkeinError, toHex } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { withClient } from '../../client-session.ts'
import { commandName } from '../../command-name.ts'
import { EXIT, refuse, usage } from '../../exit.ts'
import { clusterOptions } from '../../follow-up.ts'
import { isGiven, type Parsed } from '../../options.ts'
import type { Output } from '../../output.ts'
import { SNAPSHOT_OF_ARCHIVE } from '../known-target.ts'
import { adoptCommand } from '../restore-advice.ts'
import { NOTHING_CHANGED } from '../restore-plan.ts'
import { S3_OPTIONS } from '../s3-settings.ts'
import { download, printMoment, withMembers, withScratch, type Download, type Restored } from './download.ts'
import { lostObjectsOf, printLostObjects } from './lost-objects.ts'
import { archiveAt, clockSideOf, momentOf } from './open.ts'
import { withPrivateServer } from './private-server.ts'
import { isSingleServer, saveSnapshot } from './snapshot.ts'

const INTO_RUNNING_CLUSTER: readonly string[] = ['whole-cluster', 'space', 'all-spaces', 'bucket']
const NEW_CLUSTER: readonly string[] = 'up-data name cluster cluster-token servers port cluster-key-file'.split(' ')
const NOT_FOR_DIRECTORY: readonly string[] = 'bump-revision replicas force allow-public'.split(' ')
const BEFORE_ANY_WRITE: readonly string[] = ['usage', 'already-exists', 'not-found', 'invalid-request']
const RESCUE_GUARANTEES: readonly string[] = [
  'These are the archives of a cluster, so this is a rescue:',
  '  each space and shard is a prefix of its writes, from the member with its newest log;',
  '  there is no common instant, so a transaction across shards may be half applied;',
  '  an available space lacks the writes that only other members had.',
]

type RestoreSnapshot = (parsed: Parsed, output: Output) => Promise<number>

export async function restoreArchive(
  parsed: Parsed,
  output: Output,
  restoreSnapshot: RestoreSnapshot,
): Promise<number> {
  const [location = ''] = parsed.positionals
  const atMs = momentOf(parsed)
  if (parsed.flag('follow')) usage('--follow needs an etcd snapshot, not an archive')
  const pausesQueues = !parsed.flag('no-pause-queues')
  const isIntoRunning = INTO_RUNNING_CLUSTER.some((name) => isGiven(parsed, name))
  const directory = parsed.text('data')
  const misplaced = NEW_CLUSTER.find((name) => isGiven(parsed, name))
  if (misplaced !== undefined)
    usage(
      `--${misplaced} cannot be used with an archive. For a new cluster, start empty servers, and use --whole-cluster`,
    )
  if (!isIntoRunning && directory === undefined)
    usage(`skein restore needs --data DIR for a single server's archive, or --whole-cluster, --space or --bucket`)
  if (isIntoRunning) await checkCluster(parsed)
  return withDisk(async (world) => {
    const revisions = parsed.flag('keep-revisions')
      ? { keepsRevisions: true }
      : { minRevision: clockRevision(world.clock.wallMs()) }
    const request = {
      archive: await archiveAt(world, location, parsed, output),
      atMs,
      clockSide: clockSideOf(parsed),
      output,
      revisions,
    }
    if (isIntoRunning || directory === undefined)
      return throughSnapshot(world, { ...request, parsed, pausesQueues }, restoreSnapshot)
    return intoDirectory(world, { ...request, parsed, pausesQueues }, directory)
  })
}

type ArchiveRestore = Download & { readonly parsed: Parsed; readonly pausesQueues: boolean }

/** Fails before the download if the cluster is unreachable, or has a half of another snapshot. */
async function checkCluster(parsed: Parsed): Promise<void> {
  await withClient(parsed, async (client, { endpoints: { addresses } }) => {
    if (!parsed.flag('whole-cluster')) return client.spaces.list().then(() => EXIT.ok)
    const { restore } = await inspectCluster({ client, addresses })
    if (restore === undefined || restore.done === restore.steps) return EXIT.ok
    const hint = 'Resume it with the command that it has printed, or start again with empty servers.'
    return refuse('already-exists', 'the cluster has an unfinished restore', hint)
  })
}

export type PreparedCopy = {
  readonly copy: Restored
  readonly spaces: readonly SpaceBacklog[]
  readonly lostObjects: readonly string[]
}

/** Restores a single server's directory. Its queues would run, so no other server starts on it before they are paused. */
export async function prepareCopy(
  world: World,
  request: Download,
  pausesQueues: boolean,
  path: string,
): Promise<PreparedCopy> {
  const { archive } = request
  const member = soleMember(archive) ?? refuseCluster(archive.location)
  const copy = await download({ ...request, isPending: true }, member, path)
  try {
    if (!copy.isAlone) refuseCluster(archive.location)
    const inspect = pausesQueues ? pauseAllQueues : countBacklog
    const found = await withPrivateServer(withPendingIdentity(world, path), copy, async ({ client, objects }) => ({
      spaces: await inspect(client, Date.now()),
      lostObjects: await lostObjectsOf(world, objects, path),
    }))
    await completeCopy(world, path)
    return { copy, ...found }
  } catch (error) {
    await discardCopy(world, path)
    throw error
  }
}

async function intoDirectory(world: World, request: ArchiveRestore, directory: string): Promise<number> {
  const { archive, parsed, output, pausesQueues } = request
  const misplaced = NOT_FOR_DIRECTORY.find((name) => isGiven(parsed, name))
  if (misplaced !== undefined) usage(`--${misplaced} cannot be used with an archive and --data alone`)
  const isDryRun = parsed.flag('dry-run')
  const restoreInto = async (path: string): Promise<PreparedCopy> => prepareCopy(world, request, pausesQueues, path)
  await requireNoData(world, resolve(directory))
  const { copy, spaces, lostObjects } = await (isDryRun ? withScratch(restoreInto) : restoreInto(resolve(directory)))
  printLostObjects(output, lostObjects)
  printMoment(request, copy)
  const commandLine = (words: string): string => `${commandName()} ${words} --data ${quote(directory)}`
  const arePaused = printBacklog({ output, commandLine, isDryRun, pausesQueues }, spaces)
  const { name, atMs, isInHole, revision, hasClusterKey } = copy
  if (output.json)
    output.object({
      event: 'restored',
      dryRun: isDryRun,
      directory,
      name,
      atMs,
      isInHole,
      revision,
      spaces,
      lostObjects,
    })
  else if (isDryRun) output.print(NOTHING_CHANGED)
  else {
    output.print(`${directory} is restored, and ${archive.location} is unchanged.`)
    output.print('To look at it, start a server on it without backup, and without your workers.')
    output.print(`To let it replace the store: ${adoptCommand(parsed, archive.location)} --data ${quote(directory)}`)
  }
  if (!hasClusterKey)
    output.progress('The archive is not encrypted, so it lacks the cluster key, which access keys and tokens need.')
  return !arePaused ? EXIT.refused : isInHole || lostObjects.length > 0 ? EXIT.withoutSome : EXIT.ok
}

async function throughSnapshot(
  world: World,
  request: ArchiveRestore,
  restoreSnapshot: RestoreSnapshot,
): Promise<number> {
  const { parsed, output } = request
  // Unlike a scratch directory, it outlives a killed command, since only the same snapshot can resume its restore.
  const location = join(tmpdir(), SNAPSHOT_OF_ARCHIVE + toHex(world.random.bytes(8)))
  const { loss, needsBump } = await withMembers(request, async ({ copies, damaged, scratch }) => {
    for (const copy of copies) printMoment(request, copy)
    if (!isSingleServer(copies)) for (const line of RESCUE_GUARANTEES) output.progress(line)
    const draft = join(scratch, 'snapshot')
    mkdirSync(draft, { mode: 0o700 })
    await saveSnapshot(world, copies, { location: draft, parsed, output })
    renameSync(draft, location)
    return {
      loss: damaged > 0 ? EXIT.refused : copies.every(({ isInHole }) => isInHole) ? EXIT.withoutSome : EXIT.ok,
      // A single server's copy has skipped its revisions already.
      needsBump: !isSingleServer(copies) && !isGiven(parsed, 'bucket') && !parsed.flag('keep-revisions'),
    }
  })
  let isNeeded = false
  try {
    const derived = forSnapshot(request, location, needsBump)
    isNeeded = !parsed.flag('dry-run')
    if (isNeeded) output.progress(`If this is interrupted, resume with: ${resumeCommand(derived)}`)
    const code = await restoreSnapshot(derived, output)
    isNeeded = false
    if (parsed.flag('whole-cluster') && !parsed.flag('dry-run'))
      output.progress(
        `The cluster has a new identity: for continuous backup, give it another target than ${request.archive.location}.`,
      )
    return code === EXIT.ok ? loss : code
  } catch (error) {
    if (error instanceof SkeinError && BEFORE_ANY_WRITE.includes(error.code)) isNeeded = false
    throw error
  } finally {
    if (isNeeded) output.progress(`${location} has the restored moment as a backup. Delete it once it is not needed.`)
    else rmSync(location, { recursive: true, force: true })
  }
}

/** The same command line, for the snapshot in `location`. */
function forSnapshot({ archive, parsed }: ArchiveRestore, location: string, needsBump: boolean): Parsed {
  const beyond = Math.max(...archive.members.map(({ head }) => (head === undefined ? 0 : revisionAfter(head.state))))
  const bump = parsed.number('bump-revision', 0, 2 ** 50) ?? (needsBump ? beyond : undefined)
  const own = (name: string): boolean => name === 'at' || Object.hasOwn(S3_OPTIONS, name)
  return {
    ...parsed,
    positionals: [location],
    text: (name) => (name === 'bump-revision' ? bump?.toString() : own(name) ? undefined : parsed.text(name)),
    number: (name, min, max) => (name === 'bump-revision' ? bump : parsed.number(name, min, max)),
  }
}

function resumeCommand(parsed: Parsed): string {
  const flags = 'whole-cluster all-spaces no-pause-queues keep-revisions allow-public force'
    .split(' ')
    .filter((name) => parsed.flag(name))
  const options = 'space bucket prefix file to replicas bump-revision encryption-key-file'
    .split(' ')
    .flatMap((name) => {
      const value = parsed.text(name)
      return value === undefined ? [] : [`--${name}=${value}`]
    })
  const words = ['restore', ...parsed.positionals, ...flags.map((name) => `--${name}`), ...options]
  return `${commandName()} ${words.map(quote).join(' ')}${clusterOptions(parsed)}`
}
