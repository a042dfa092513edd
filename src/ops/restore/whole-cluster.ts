/**
 * Restores a whole backup into a running, empty cluster, in steps: `default` with its users, each other space, and the
 * objects. `default` comes first, so that authentication protects the rest as it arrives. A rescue backup has one more
 * step (`missing-parts.ts`).
 *
 * The cluster records the finished steps, and each step is idempotent. So the command can be killed at any point and
 * repeated from any machine.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import type { ClusterRestore, MissingPart, RestoreEntry, RestoreProgress } from '../../protocol/wire/index.ts'
import { restoreSize, sleep, type RestoreOptions } from '../backup/index.ts'
import { count } from '../health/index.ts'
import { HOOK_LEASE } from '../scale/index.ts'
import type { Cluster } from './destination.ts'
import { awaitParts, missingObjectsOf, readAwaitedParts } from './missing-parts.ts'
import { checkObjectQuota } from './object-quota.ts'
import { isComplete, previewObjects, restoreAllObjects, type RestoredObjects } from './objects.ts'
import {
  notEmpty,
  otherRestore,
  refusalOfCluster,
  refusalOfContents,
  refusalOfOtherBump,
  RESTORED_BEFORE,
} from './plan-cluster.ts'
import { planSpace, type SpacePlan } from './plan.ts'
import { backlogOf } from './queue-census.ts'
import { backlogField } from './queue-report.ts'
import { revisionsToSkip } from './revision-skip.ts'
import { completeRestore, probeRestore } from './revisions.ts'
import { describeBackup, type SpaceBackup } from './space-backup.ts'
import { previewSpace, reportQueues, requestOf, type SpaceRestore } from './space.ts'
import type { PlannedSpace, Restore, RestorePlan, SpacesRestore } from './spaces.ts'
import { firstRefusal, planSpaces, tryRestoreSpace, withSpace } from './spaces.ts'
import { hasAuthEnabled } from './users.ts'

/** Returns the status of the most up-to-date server. Rejects unless the cluster is empty or a restore has begun in it. */
export async function inspectCluster({ client, addresses }: Omit<Cluster, 'world'>): Promise<StatusResponse> {
  // A linearizable read, so that at least one of the servers is up to date.
  const spaces = (await client.spaces.list()).filter(({ name }) => name !== 'default')
  const responses = await Promise.allSettled(addresses.map(async (address) => client.status(address)))
  const statuses = responses.flatMap((response) => (response.status === 'fulfilled' ? [response.value] : []))
  const [status] = statuses.toSorted((a, b) => b.raftAppliedIndex - a.raftAppliedIndex)
  if (status === undefined) throw responses.find((response) => response.status === 'rejected')?.reason
  if (statuses.some(({ header }) => header?.clusterId !== status.header?.clusterId))
    refuse(
      'wrong-cluster',
      'cannot restore: the endpoints belong to different clusters',
      'Name only servers of the new cluster.',
    )
  if (status.restore !== undefined) return status
  const notRoot = (names: readonly string[]): number => names.filter((name) => name !== 'root').length
  const countAll = async (): Promise<Record<string, number>> => ({
    space: new Set(spaces.map(({ name, shard }) => shard?.of ?? name)).size,
    bucket: (await client.buckets.list()).length,
    'access key': (await client.accessKeys.list()).length,
    lease: (await client.leases()).filter((id) => id !== HOOK_LEASE).length,
    user: notRoot(await client.users.list()),
    role: notRoot(await client.users.roles.list()),
  })
  const isWritten = status.following !== undefined || (status.header?.revision ?? 1) > 1
  const counts = isWritten ? {} : await countAll()
  const refusal = refusalOfContents({ status, counts })
  if (refusal !== undefined) throw new SkeinError(refusal)
  return status
}

type WholeCluster = Restore & {
  /** From `inspectCluster`. */
  readonly status: StatusResponse
  /** The snapshot's name. Empty for a backup in plain files. */
  readonly snapshot: string
  /** Whether the client can log in once the backup's users are in place. */
  readonly hasCredentials: boolean
}

export type WholeClusterRestore = WholeCluster & {
  /** Called when a step begins. Steps count from 1. */
  readonly onStep: (step: number, steps: number, what: string) => void
  readonly onObjects: (restored: RestoredObjects) => void
}

const MISSING_STEP = 'missing parts'

/** The saved spaces except `default`, and the names of all steps. */
function stepsOf({ saved, output, objects }: Restore): { spaces: readonly string[]; steps: readonly string[] } {
  const spaces = saved.others((line) => output.progress(line)).toSorted()
  const others = [...(objects ? ['objects'] : []), ...(saved.rescue ? [MISSING_STEP] : [])]
  return { spaces, steps: [...['default', ...spaces].map((name) => `space ${name}`), ...others] }
}

const spacesRestoreOf = (whole: Restore, home: SpaceBackup): SpacesRestore => ({
  ...whole,
  isOneOfSeveral: true,
  checksOrigin: true,
  catalogue: async () => Promise.resolve(home.catalogue),
})

/** Only the interrupted step can have filled its space. In any other, a client was faster than the restore. */
const isOwnData = ({ status }: WholeCluster, step: number, wasRestored: boolean | undefined): boolean =>
  wasRestored ?? step === status.restore?.done

/** Plans the steps that remain, except for the objects, which an empty cluster cannot refuse. */
async function planSteps(
  whole: WholeCluster,
  home: SpaceBackup,
  { spaces, steps }: ReturnType<typeof stepsOf>,
): Promise<RestorePlan> {
  const { client, status, saved } = whole
  const { isOfDefault, summary, keys } = home
  const earlier = status.restore && { ...status.restore, probe: await probeRestore(client, home) }
  const backup = { isOfDefault, hasAuth: hasAuthEnabled(home.users), revision: summary.revision }
  const refusal = refusalOfCluster({ ...whole, steps: steps.length, home: backup }, earlier)
  if (refusal !== undefined) return { spaces: [], objects: undefined, refusal, lacksSpaces: false }
  const done = earlier?.done ?? 0
  const begun = earlier?.probe.type === 'restored' ? earlier.probe.progress.cluster : undefined
  const restore = spacesRestoreOf(whole, home)
  const planNew = async (one: SpaceRestore): Promise<SpacePlan> =>
    Promise.resolve(planSpace(requestOf(one), { type: 'missing', denial: undefined }))
  const planOf = begun === undefined ? planNew : previewSpace
  const others = await planSpaces(restore, spaces.slice(Math.max(0, done - 1)), { warns: false, planOf })
  const isLeftOut = ({ name, plan }: PlannedSpace): boolean =>
    plan.type === 'damaged' || (plan.type === 'in-use' && !isOwnData(whole, spaces.indexOf(name) + 1, plan.wasRestored))
  const plan = { type: 'revisions', creates: false, resumes: earlier !== undefined } as const
  const first = {
    name: 'default',
    place: saved.placeOf('default'),
    plan,
    kind: home.kind,
    keys,
    replicas: undefined,
    queues: home.backlog.map(backlogOf),
  }
  return {
    spaces: done === 0 ? [first, ...others] : others,
    objects: undefined,
    refusal: firstRefusal(others),
    lacksSpaces: others.some(isLeftOut) || (begun?.failed.length ?? 0) > 0 || (saved.rescue?.lacks.length ?? 0) > 0,
  }
}

export async function previewWholeCluster(whole: WholeCluster): Promise<RestorePlan> {
  const { world, saved, objects, status } = whole
  const home = await saved.withFile('default', async (path) => describeBackup(world, path))
  const plan = await planSteps(whole, home, stepsOf(whole))
  const isFinished = status.restore !== undefined && status.restore.done === status.restore.steps
  if (objects === undefined || plan.refusal !== undefined || isFinished) return plan
  return { ...plan, objects: await previewObjects(whole, objects, { start: '' }, true) }
}

/** Resolves with the steps that could not be completed, such as `space orders`. */
export async function restoreWholeCluster(whole: WholeClusterRestore): Promise<readonly string[]> {
  const { world, client, saved, objects, onStep } = whole
  const { spaces, steps } = stepsOf(whole)
  const begin = (step: number): void => onStep(step + 1, steps.length, steps[step] ?? '')

  if (objects !== undefined && whole.status.restore === undefined) {
    const overQuota = await checkObjectQuota(client, objects, { start: '' })
    if (overQuota !== undefined) throw new SkeinError(overQuota)
  }
  if ((whole.status.restore?.done ?? 0) === 0) begin(0)
  const useDefault = async (path: string): Promise<readonly [SpaceBackup, ClusterRestore]> => {
    const file = await describeBackup(world, path)
    const { refusal } = await planSteps(whole, file, { spaces, steps })
    if (refusal !== undefined) throw new SkeinError(refusal)
    return [file, await restoreDefault(whole, file, steps.length)]
  }
  const [home, begun] = await saved.withFile('default', useDefault, whole.onProgress)
  const restore = spacesRestoreOf(whole, home)
  /** Undefined if an earlier run has restored the objects, or their listing is damaged. */
  let lostObjects: string[] | undefined
  const onCurrent: RestoreOptions['onCurrent'] = (name, outcome) => {
    if (outcome === 'damaged') lostObjects?.push(name)
    if (outcome === 'unlisted') lostObjects = undefined
  }
  const run = async (step: number): Promise<boolean> => {
    const name = spaces[step - 1]
    if (name !== undefined) {
      const outcome = await tryRestoreSpace(restore, name)
      return outcome.type === 'in-use' ? isOwnData(whole, step, outcome.wasRestored) : outcome.type === 'restored'
    }
    if (objects === undefined) return false
    lostObjects = []
    const restored = await restoreAllObjects(restore, objects, { wasEmpty: true, onCurrent })
    whole.onObjects(restored)
    return isComplete(restored.report)
  }
  let progress = begun
  while (progress.done < steps.length) {
    const step = progress.done
    if (step > 0) begin(step)
    else await applySize(whole, home)
    if (steps[step] === MISSING_STEP) {
      const parts =
        (await readAwaitedParts(client))?.parts ?? (await findMissing(restore, spaces, progress, lostObjects))
      await awaitParts(client, { backup: home.summary.sha256, parts, step })
      break
    }
    const isFailed = step > 0 && !(await run(step))
    progress = clusterOf(
      await client.maintenance.restore({ type: 'step', backup: home.summary.sha256, step, isFailed }),
    )
  }
  return progress.failed.map((step) => steps[step] ?? '')
}

async function findMissing(
  restore: SpacesRestore,
  spaces: readonly string[],
  { failed }: ClusterRestore,
  lostObjects: readonly string[] | undefined,
): Promise<readonly MissingPart[]> {
  const sharded = new Set((await restore.client.spaces.list()).map(({ shard }) => shard?.of))
  const parts = [...(restore.saved.rescue?.lacks ?? [])]
  for (const [index, name] of spaces.entries()) {
    if (failed.includes(index + 1)) parts.push({ type: 'space', name })
    else if (sharded.has(name)) {
      const gaps = await withSpace(restore, name, async ({ file }) => Promise.resolve(file.gaps))
      if (gaps.length > 0) parts.push({ type: 'shards', name, gaps })
    }
  }
  return failed.includes(spaces.length + 1) ? [...parts, ...missingObjectsOf(lostObjects)] : parts
}

function applySize({ world, client, output, commandLine }: WholeClusterRestore, { size }: SpaceBackup): Promise<void> {
  const onRestored = (line: string): void => (output.json ? undefined : output.print(line))
  const onSkipped = (reason: string, command: string): void =>
    output.progress(`warning: ${reason}. Set it later: ${commandLine(command)}`)
  return restoreSize({ world, client, onRestored, onSkipped }, size)
}

/** How long a scaling hook may take to finish its round before it loses its lock. */
const HOOK_WAIT_MS = 10_000
const HOOK_POLL_MS = 250

/** A scaling hook holds a lease during each round, and only a store without leases takes a backup. */
async function beginBesideHook({ world, client }: WholeClusterRestore, entry: RestoreEntry): Promise<RestoreProgress> {
  let hasSeenNone = false
  for (let waitedMs = 0; ; waitedMs += HOOK_POLL_MS) {
    const begun = await client.maintenance.restore(entry)
    if (begun.phase !== 'in-use' || begun.revision > 1 || waitedMs > 2 * HOOK_WAIT_MS) return begun
    const isHeld = (await client.leaseTimeToLive(HOOK_LEASE)) !== undefined
    // The round may have ended just now, so only the second rejection without the lease is final.
    if (!isHeld && hasSeenNone) return begun
    hasSeenNone = !isHeld
    if (isHeld && waitedMs >= HOOK_WAIT_MS) await client.revokeLease(HOOK_LEASE)
    else if (isHeld) await sleep(world, HOOK_POLL_MS)
  }
}

/** Begins or resumes the restore, and completes the space `default`. */
async function restoreDefault(whole: WholeClusterRestore, file: SpaceBackup, steps: number): Promise<ClusterRestore> {
  const { world, client, output, status, snapshot, onProgress } = whole
  const { summary } = file
  const bumpRevision = revisionsToSkip(summary.revision, whole.bumpRevision, world.clock.wallMs())
  const entry = { backup: summary.sha256, revision: summary.revision, snapshot, steps, bumpRevision }
  const begun = await beginBesideHook(whole, { type: 'beginCluster', ...entry }).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'already-exists') throw error
    throw new SkeinError(otherRestore(status.restore?.snapshot ?? '', whole.commandLine))
  })
  // The server checks again, atomically, what the plan has checked.
  if (begun.phase === 'in-use')
    throw new SkeinError(notEmpty(begun.cluster === undefined ? 'it has been used' : RESTORED_BEFORE))
  const cluster = clusterOf(begun)
  const otherBump = refusalOfOtherBump(bumpRevision, cluster.bumpRevision)
  if (otherBump !== undefined) throw new SkeinError(otherBump)
  if (begun.phase === 'restored') return cluster
  if (summary.clusterId === status.header?.clusterId)
    output.progress(
      'warning: this cluster has the id of the one that was backed up, so never start the old servers again. Another --cluster-token gives it a new id.',
    )
  const revision = await completeRestore(world, client, file, {
    begun,
    bumpRevision: cluster.bumpRevision,
    onProgress,
  })
  const users = file.users.filter(({ type }) => type === 'user').length
  if (output.json)
    output.object({ space: 'default', keys: file.keys, users, revision, ...backlogField(file.backlog.map(backlogOf)) })
  else output.print(`default has ${count(file.keys, 'key')} and ${count(users, 'user')}, at revision ${revision}`)
  reportQueues({ ...whole, pausesQueues: whole.saved.pausesQueues === true }, 'default', file)
  return cluster
}

const clusterOf = ({ cluster }: RestoreProgress): ClusterRestore =>
  cluster ?? refuse('protocol-error', 'the server did not report the progress of the restore')
