/** The option `replaceLostDisk`: the steps of `skein member replace`, taken by the server that has lost its disk. */
import { isTransient, type Client, type Member } from '../../client/index.ts'
import {
  advertisedBy,
  discardBlankDirectory,
  peerTlsOf,
  readIdentity,
  rootToken,
  type ServerOptions,
} from '../../cluster/member/index.ts'
import { declareLostForRemoval, replaceLostMember } from '../../ops/members/index.ts'
import { failure, refuse, SkeinError, type Failure, type Result } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { Runtime } from './runtime.ts'
import { asRoot, listOf, waitFor, type Wait } from './waiting.ts'

/** Long enough for an election, and for the peers to notice that the former machine is gone. */
const TIMEOUT_MS = 30_000
const RETRY_MS = 500

/** Whether the failure is that of a server whose directory holds nothing, and whose name the cluster knows. */
export const isReplaceable = ({ details }: Pick<Failure, 'details'>): boolean => details?.['isBlank'] === true

/** Announces the replacement and empties the directory. Resolves with the options by which the server then joins. */
export async function prepareReplacement(
  runtime: Runtime,
  options: ServerOptions,
  signal?: AbortSignal,
): Promise<ServerOptions> {
  const { cluster = [], join = [], ...rest } = options
  const { name, clusterKey, dataDirectory } = options
  const address = advertisedBy(options) ?? options.listen
  const peers = [...new Set([...cluster.map((member) => member.address), ...join])].filter((one) => one !== address)
  if (clusterKey === undefined || peers.length === 0)
    refuse('invalid-request', 'the option replaceLostDisk needs clusterKey, and other servers in cluster or join')
  const tls = peerTlsOf(options)
  const url = `${tls === undefined ? 'http' : 'https'}://${address}`
  const announce = async (wait: Wait): Promise<void> => {
    const rejected = await new Promise<bigint | undefined>((done) =>
      readIdentity(wait.world, dataDirectory, (read) =>
        done(read.ok && read.value?.joined === true ? read.value.member : undefined),
      ),
    )
    const replace = async (client: Client): Promise<void> => {
      const isNameFree = rejected !== undefined && (await removeUnstarted(client, rejected, name))
      if (!isNameFree) await replaceNamesake(client, name, url)
    }
    for (;;) {
      const access = { peers, tls, rootToken: rootToken(wait.world, clusterKey) }
      try {
        return await asRoot(wait.world, access, replace)
      } catch (error) {
        if (!(error instanceof SkeinError) || !(isTransient(error) || error.code === 'config-change-refused'))
          throw error
        await wait.pause({ why: error.message, hint: '' }, RETRY_MS)
      }
    }
  }
  await waitFor(runtime, 'the replacement', { timeoutMs: TIMEOUT_MS, ...(signal && { signal }) }, async (wait) => {
    await announce(wait)
    const discarded = await new Promise<Result<void>>((done) => discardBlankDirectory(wait.world, dataDirectory, done))
    if (!discarded.ok) throw new SkeinError(discarded.error)
  }).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'timed-out') throw error
    const hint = `Stop any other server of this name, and start those that have kept their disks. If they are no quorum, restore a backup. To give up what only its old directory has: skein member replace ${name} HOST:PORT --disk-lost`
    throw new SkeinError({ ...failure('wrong-instance', `${name} has lost its disk, and ${error.message}`), hint })
  })
  return { ...rest, advertise: address, join: peers }
}

/**
 * Removes the member that this server has claimed, if an earlier server had claimed it too, and was discarded before it
 * published its name. The peers have pinned that one's instance id. Resolves with whether this server can simply join.
 */
async function removeUnstarted(client: Client, id: bigint, name: string): Promise<boolean> {
  const { members } = await client.memberList({ linearizable: true })
  const claimed = members.find((member) => member.id === id)
  if (claimed?.joining !== true || claimed.unstarted !== true) return false
  await checkUnreachable(client, claimed)
  await client.memberRemove(id)
  return members.every((member) => member.name !== name || member.leaves === true)
}

/** Does nothing if the former member is gone and its replacement is announced, as after an interrupted attempt. */
export async function replaceNamesake(client: Client, name: string, url: string): Promise<void> {
  const members = await withoutDiscardedSuccessor(client, name, url)
  const former = members.find((member) => member.name === name && member.leaves !== true)
  if (former === undefined && members.some(({ peerUrls }) => peerUrls.includes(url))) return
  // A supervisor may restart an instance that has left, which must not undo the scale-down.
  if (former === undefined)
    refuse(
      'member-removed',
      `${name} has an empty data directory, and its cluster has no member of that name to replace`,
      'To add it again, start it on an empty directory with the option `join`.',
    )
  const isAnnounced = members.some(({ replaces, peerUrls }) => replaces === former.id && peerUrls.includes(url))
  const { spaces } = await client.spaces.drain()
  const hosted = spaces.filter(({ replicas }) => replicas.some(({ memberId }) => memberId === former.id))
  const stranded = hosted.filter(({ replicas }) =>
    replicas.every(({ memberId, state }) => memberId === former.id || state === 'joining'),
  )
  // An empty directory may be a volume that failed to mount, so only an operator gives up data.
  if (stranded.length > 0 && !isAnnounced)
    refuse(
      'wrong-instance',
      `${name} has lost its disk, which had the only replica of ${listOf(stranded.map((space) => space.name))}`,
      `Start it on its old directory. To give up that data: skein member replace ${name} HOST:PORT --disk-lost`,
    )
  await checkUnreachable(client, former)
  // The other replicas may be on servers that are about to replace themselves too.
  const unconfirmed = hosted.filter(({ replicas }) =>
    replicas.every(({ memberId, state, isAway }) => memberId === former.id || state === 'joining' || isAway === true),
  )
  if (unconfirmed.length > 0 && !isAnnounced)
    refuse('config-change-refused', `no replica of ${listOf(unconfirmed.map((space) => space.name))} is reachable`)
  if (!isAnnounced && hosted.some((space) => space.name === OBJECT_METADATA_SPACE)) await checkObjects(client)
  const givesUpReplicas = stranded.length === 0 && hosted.some(({ kind }) => kind === 'available')
  if (givesUpReplicas) await replaceLostMember(client, former.id, url, () => undefined)
  else if (!isAnnounced) await client.memberAdd({ peerUrls: [url], replaces: former.id })
}

/**
 * Lists the members, after removing an earlier replacement that the platform has discarded before it got a vote. A member
 * has only one successor.
 */
async function withoutDiscardedSuccessor(client: Client, name: string, url: string): Promise<readonly Member[]> {
  const { members } = await client.memberList({ linearizable: true })
  const namesakes = members.filter((member) => member.name === name && member.leaves !== true)
  const successor = members.find(
    ({ joining, replaces }) => joining === true && namesakes.some(({ id }) => id === replaces),
  )
  if (successor === undefined || (successor.name !== '' && successor.name !== name)) return members
  if (successor.unstarted === true && successor.peerUrls.includes(url)) return members
  await checkUnreachable(client, successor)
  const { spaces } = await client.spaces.drain()
  const isOnlyHolder = spaces.some(
    ({ replicas }) =>
      replicas.some(({ memberId }) => memberId === successor.id) &&
      replicas.every(
        ({ memberId, state, isAway }) => memberId === successor.id || state === 'joining' || isAway === true,
      ),
  )
  if (isOnlyHolder) return members
  if (successor.unstarted !== true) await declareLostForRemoval(client, successor.id, () => undefined)
  await client.memberRemove(successor.id)
  return members.filter((member) => member !== successor)
}

/** Blobs are placed apart from their metadata, so the former member may have had their only replica. */
async function checkObjects(client: Client): Promise<void> {
  const { files } = await client.buckets.check()
  const unreachable = files.filter(({ lostBytes }) => lostBytes === 0).map(({ bucket, key }) => `${bucket}/${key}`)
  if (unreachable.length > 0) refuse('config-change-refused', `no replica of ${listOf(unreachable)} is reachable`)
}

/** The peers may need a moment to notice that a machine is gone. */
async function checkUnreachable(client: Client, { id }: Member): Promise<void> {
  await client.spaces.checkDiskLost(id).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'invalid-request') throw error
    throw new SkeinError(failure('config-change-refused', error.message))
  })
}
