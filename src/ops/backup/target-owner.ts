/**
 * Binds a backup target to one cluster: another cluster's snapshots would make a prune delete this one's.
 *
 * The owner file has the cluster id, which clusters with the same token and names share. So a backup also compares the
 * random identity in the manifests, and the cluster's history with the newest snapshot.
 */
import { failure, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { BackupContext } from './context.ts'
import { repeatAfterTimeout } from './deadlines.ts'
import { takeLock } from './lock.ts'
import type { ListedSnapshot, Manifest, SavedSpace } from './manifest.ts'
import { listSnapshots, nextSequence, readManifests } from './manifest.ts'
import { findDifference, type ClusterHistory } from './same-history.ts'

export const OWNER_FILE = 'cluster'
const ADOPTION_FILE = 'adopted'

export type TargetOwner = {
  /** The cluster id, in hexadecimal. */
  readonly cluster: string
  /** The cluster's random identity. Undefined for an etcd. */
  readonly identity?: string | undefined
}

/** The last `skein backup adopt`. Snapshots before `firstSequence` belong to earlier owners. */
export type Adoption = { readonly identity?: string | undefined; readonly firstSequence: number }

function refuseOwner(reason: string): never {
  return refuse(
    'wrong-cluster',
    reason,
    'Give each cluster a directory or a prefix of its own. If this cluster replaces that one, as after a restore: skein backup adopt TARGET',
  )
}

export async function claimTarget({ target }: Pick<BackupContext, 'target'>, cluster: string): Promise<void> {
  const ownerBytes = utf8(`${cluster}\n`)
  if (await repeatAfterTimeout(async () => target.put(OWNER_FILE, ownerBytes, 'new'))) return
  const storedOwner = text((await target.get(OWNER_FILE)) ?? ownerBytes).trim()
  if (storedOwner === cluster) return
  // The file with the cluster id is empty if a crash interrupted its creation: write it again.
  if (storedOwner === '') return void (await target.put(OWNER_FILE, ownerBytes))
  refuseOwner(`these are backups of the cluster ${storedOwner}, and not of ${cluster}`)
}

/** Rejects unless the cluster continues the target's snapshots. Hold the target's lock. */
export async function requireSameData(
  context: BackupContext,
  { cluster, identity, history }: TargetOwner & { readonly history?: ClusterHistory | undefined },
): Promise<void> {
  // The target may have been adopted while this command waited for the lock.
  await requireOwner(context, cluster)
  const adoption = await readAdoption(context)
  const ownManifests = (await readManifests(context)).flatMap(({ manifest }) =>
    manifest === undefined || isOfEarlierOwner(manifest, adoption) ? [] : [manifest],
  )
  const expected = ownManifests.findLast((manifest) => manifest.identity !== undefined)?.identity ?? adoption?.identity
  if (expected !== undefined && expected !== identity)
    refuseOwner(
      `these are backups of another cluster with the same id: its identity is ${expected}, and this one has ${identity ?? 'none'}`,
    )
  const newest = ownManifests.at(-1)
  const saved = homeOf(newest)
  if (newest === undefined || saved === undefined || history === undefined) return
  // Even a cluster with the same identity has lost writes if its disks were rolled back.
  const revision = await history.home.revision()
  if (revision < saved.revision)
    refuseOwner(
      `the newest snapshot has revision ${saved.revision}, and the cluster only ${revision}: it is another cluster, or has lost data`,
    )
  if (expected !== undefined) return
  const difference = await findDifference(context, newest, history)
  if (difference !== undefined) refuseOwner(`these are backups of another cluster with the same id: ${difference}`)
}

async function requireOwner({ target }: BackupContext, cluster: string): Promise<void> {
  const storedOwner = text((await target.get(OWNER_FILE)) ?? utf8(cluster)).trim()
  if (storedOwner !== cluster) refuseOwner(`these are backups of the cluster ${storedOwner}, and not of ${cluster}`)
}

const homeOf = (manifest: Manifest | undefined): SavedSpace | undefined =>
  manifest?.spaces.find(({ name }) => name === 'default')

const isOfEarlierOwner = ({ sequence = 0 }: Manifest, adoption: Adoption | undefined): boolean =>
  sequence < (adoption?.firstSequence ?? 0)

/**
 * Whether `newer` can stand in for `older` in a prune. Versions before 0.6.0 accept another cluster with the same id, so
 * a target may hold the snapshots of both.
 */
export function continues(newer: Manifest, older: Manifest, adoption: Adoption | undefined): boolean {
  if (isOfEarlierOwner(older, adoption) && !isOfEarlierOwner(newer, adoption)) return true
  const identities = [newer.identity, older.identity]
  if (!identities.includes(undefined) && newer.identity !== older.identity) return false
  return (homeOf(newer)?.revision ?? 0) >= (homeOf(older)?.revision ?? 0)
}

/** A damaged record counts as none: backups are then refused until the target is adopted again, and none is pruned. */
export async function readAdoption({ target }: BackupContext): Promise<Adoption | undefined> {
  const bytes = await target.get(ADOPTION_FILE)
  if (bytes === undefined) return undefined
  try {
    const { identity, firstSequence } = JSON.parse(text(bytes)) as Adoption
    return Number.isSafeInteger(firstSequence) ? { identity, firstSequence } : undefined
  } catch {
    return undefined
  }
}

export type Adopter = TargetOwner & { readonly owner: string; readonly onWait?: () => void }

/**
 * Gives the target to another cluster, and resolves with the snapshots in it. They stay until they are pruned
 * like the new owner's.
 */
export async function adoptTarget(context: BackupContext, adopter: Adopter): Promise<readonly ListedSnapshot[]> {
  const { target } = context
  await requireTarget(context)
  const lock = await takeLock(context, adopter.owner, adopter.onWait)
  try {
    const adoption: Adoption = { identity: adopter.identity, firstSequence: await nextSequence(context) }
    await lock.confirm()
    await target.put(ADOPTION_FILE, utf8(`${JSON.stringify(adoption)}\n`))
    await target.put(OWNER_FILE, utf8(`${adopter.cluster}\n`))
    return await readManifests(context)
  } finally {
    await lock.release()
  }
}

/** Rejects if the backup target has neither a cluster id file nor a snapshot, so that Skein has never written to it. */
export async function requireTarget(context: BackupContext): Promise<void> {
  if ((await context.target.get(OWNER_FILE)) !== undefined || (await listSnapshots(context)).length > 0) return
  throw new SkeinError({
    ...failure('not-found', 'the target has no backups with objects'),
    hint: 'skein backup create TARGET creates them.',
  })
}
