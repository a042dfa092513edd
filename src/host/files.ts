/** What one server does for files: S3's API on its port, and the blobs of large objects on its disk. */
import type { Result } from '../base/index.ts'
import { memberId, ok } from '../base/index.ts'
import { createChunkStore, SIZES } from '../chunks/index.ts'
import { createInnerCalls } from '../etcd/index.ts'
import { accessKeySecret } from '../links/index.ts'
import type { Files, FilesContext, FileUsers, RequestFigures } from '../s3/index.ts'
import { createFiles, createRequestCounts, endOldUploads, readLastBackup, rememberRules } from '../s3/index.ts'
import type { ServerOptions } from '../server/index.ts'
import { clientTlsOf, peerTlsOf } from '../server/index.ts'
import type { Shards, ShardsFigures } from '../shards/index.ts'
import { createShards } from '../shards/index.ts'
import type { Server } from '../spaces/index.ts'
import { FILES_SPACE } from '../wire/index.ts'
import type { World } from '../world/index.ts'
import { measureRoom } from './files-room.ts'
import { knownHosts } from './known-hosts.ts'
import type { MetadataReplicas } from './metadata-replicas.ts'
import { manageMetadataReplicas } from './metadata-replicas.ts'
import { createPool } from './pool.ts'
import { savingStreams } from './saving-streams.ts'
import type { SpaceServices } from './space-lookup.ts'
import { createStore } from '../files/index.ts'

/** The pause before a leader is asked again what this server has missed. */
const PAUSE_MS = 100
/** After this time the next request makes this server ask whether it still knows all users. */
const RENEWED_MS = 30_000
/** A server that has heard no leader for this long lets no user in. A login that nobody uses ends after the same time. */
const VALID_MS = 300_000

/** These are told from the start, so that monitoring sees the first one. */
const REFUSALS = ['InsufficientStorage', 'ServiceUnavailable', 'SlowDown'] as const

/** `refused` counts uploads by the code of the answer. */
export type FilesFigures = ShardsFigures & {
  readonly refused: ReadonlyMap<string, number>
  readonly requests: RequestFigures
  /** What the disk still takes for files. Infinity if the system does not say it. */
  readonly roomBytes: number
  /** When the last backup of everything was made, since 1970-01-01 UTC. Undefined if there was none. */
  readonly lastBackupMs: number | undefined
}

export type HostedFiles = Files &
  Pick<Shards, 'services' | 'look' | 'close'> &
  Pick<MetadataReplicas, 'resize'> & { readonly figures: () => FilesFigures }

export type FilesRoutes = {
  /** They reach every space, wherever its copies are. */
  readonly routes: Pick<SpaceServices, 'unary' | 'streaming'>
  /** Says whether every server understands checksums in a stream. */
  readonly knowsSums: () => boolean
}

export function hostFiles(
  world: World,
  options: ServerOptions,
  server: Server,
  { routes, knowsSums }: FilesRoutes,
): HostedFiles {
  const { spaces } = server
  const { inlineBytes, scrubMs, dayMs, pageRecords, ...sizes } = options.tuning?.files ?? {}
  const calls = createInnerCalls(world, routes)
  // One server with a wrong clock neither ends uploads nor keeps them, refuses no signature, and gives no object a
  // wrong date.
  const timed: World = { ...world, clock: server.clock }
  const token = spaces.serverToken
  const store = createStore({ world, calls, token })
  // These connections carry nothing else, so that files never delay other calls.
  const pool = createPool(world, peerTlsOf(options), knowsSums)
  const leads = (): boolean => {
    const place = spaces.locate(FILES_SPACE)
    return place.type === 'here' && place.requests.status().role === 'leader'
  }
  const exists = (): boolean => spaces.locate(FILES_SPACE).type !== 'unknown'
  const lastBackupMs = readLastBackup(world, server.tasks, store, exists)
  const roomBytes = measureRoom(world, server.tasks, options.dataDirectory, exists)
  const rules = rememberRules(dayMs)
  const shards = createShards({
    world,
    tasks: server.tasks,
    store,
    calls,
    token,
    self: memberId(server.memberId),
    lineTo: pool.lineTo,
    places: spaces.servers,
    expected: spaces.expected,
    plan: spaces.planCopies,
    isServer: spaces.isServer,
    need: server.need,
    exists,
    leads,
    followers: [rules.follower],
    ...(scrubMs !== undefined && { scrubMs }),
    pageRecords,
    roomBytes,
    openChunks: (life) =>
      createChunkStore(world, `${options.dataDirectory}/files/${life}`, { ...SIZES, ...sizes }, roomBytes),
  })
  server.followFiles(shards)
  const counting = countRequests(world)
  const files = createFiles({
    ...counting,
    world: timed,
    store,
    blobs: shards.blobs,
    inspect: shards.inspect,
    ...(inlineBytes !== undefined && { inlineBytes }),
    ...(dayMs !== undefined && { dayMs }),
    pageRecords,
    rules,
    ...knowledgeOf(world, options, server),
  })
  const replicas = manageMetadataReplicas(world, server, store, leads)
  const background = [...beginEnding(files, timed, { tasks: server.tasks, store, leads }), replicas]
  return {
    ...files,
    resize: replicas.resize,
    streaming: savingStreams(world, server, routes, files.streaming),
    services: shards.services,
    look: shards.look,
    figures: () => ({
      ...shards.figures(),
      refused: counting.refused,
      requests: counting.counts.figures(),
      roomBytes: roomBytes(),
      lastBackupMs: lastBackupMs(),
    }),
    close() {
      for (const task of background) task.end()
      shards.close()
      pool.close()
    },
  }
}

type Knowledge = 'nameCopies' | 'missingNameCopies' | 'refresh' | 'secretOf' | 'prepare' | 'users'

/** What this server knows of the cluster. */
const knowledgeOf = (
  world: World,
  options: ServerOptions,
  server: Server,
): Pick<FilesContext, Knowledge | 'needVersions' | 'lacksHolds' | 'hosts' | 'hasTls'> => ({
  nameCopies: () => server.spaces.membersWithAll(FILES_SPACE),
  missingNameCopies: () => server.spaces.lackingCopies(FILES_SPACE),
  refresh: server.spaces.refresh,
  secretOf: (accessKey) => accessKeySecret(server.clusterKey, accessKey),
  prepare: server.spaces.makeFiles,
  users: fileUsers(world, server),
  needVersions: (untilMs, done) => server.need('kept', untilMs, done),
  lacksHolds: () => server.requests.lacks('holds'),
  hosts: knownHosts(options, server.requests),
  hasTls: clientTlsOf(options) !== undefined,
})

type EndingContext = Parameters<Files['applyRules']>[0] & { readonly store: Parameters<typeof endOldUploads>[2] }

/** Ends old uploads, and what the rules of buckets end. */
const beginEnding = (files: Files, timed: World, by: EndingContext): readonly { readonly end: () => void }[] => [
  endOldUploads(timed, by.tasks, by.store, by.leads),
  files.applyRules(by),
]

function countRequests({
  clock,
}: World): Pick<FilesFigures, 'refused'> & Pick<FilesContext, 'counts' | 'onRefusedUpload'> {
  const refused = new Map<string, number>(REFUSALS.map((code) => [code, 0]))
  const onRefusedUpload = (code: string): void => void refused.set(code, (refused.get(code) ?? 0) + 1)
  return { refused, onRefusedUpload, counts: createRequestCounts(clock) }
}

function fileUsers(world: World, { requests, spaces }: Server): FileUsers {
  const { clusterUsers } = requests
  const areNeeded = (): boolean => clusterUsers.refusal('user', { metadata: new Map() }) !== undefined
  return {
    ...spaces.numberedUsers,
    learn: learning(world, spaces.refresh, areNeeded),
    areNeeded,
    callerOf(call) {
      if (!areNeeded()) return undefined
      const caller = clusterUsers.callerOf(call)
      const name = caller.ok ? (caller.value?.name ?? '') : ''
      return { name, isRoot: clusterUsers.refusal('root', call) === undefined }
    },
  }
}

/**
 * One answer of a leader is enough at first: from then on this server hears of each change as it is made. But it can be
 * cut off from that leader and still reach the files, and would then serve users for ever whose keys were revoked. So
 * it asks again now and then, and refuses everybody once the last answer is too old.
 */
function learning(
  { clock }: Pick<World, 'clock'>,
  refresh: Server['spaces']['refresh'],
  areNeeded: () => boolean,
): FileUsers['learn'] {
  let knownMs = Number.NEGATIVE_INFINITY
  let isAsking = false
  const ask = (untilMs: number, done: (fresh: Result<void>) => void): void => {
    const askedMs = clock.monotonicMs()
    refresh(untilMs, (fresh) => {
      if (fresh.ok) knownMs = Math.max(knownMs, askedMs)
      done(fresh)
    })
  }
  const learn: FileUsers['learn'] = (untilMs, done) => {
    const ageMs = clock.monotonicMs() - knownMs
    if (ageMs > RENEWED_MS && !isAsking) {
      isAsking = true
      ask(clock.monotonicMs() + RENEWED_MS, () => (isAsking = false))
    }
    // Without users there is nobody whose rights could have ended.
    if (ageMs < VALID_MS || (ageMs < Number.POSITIVE_INFINITY && !areNeeded())) return done(ok())
    return ask(untilMs, (fresh) => {
      const isLate = clock.monotonicMs() + PAUSE_MS >= untilMs
      if (fresh.ok || isLate || fresh.error.code === 'stopping') done(fresh)
      else clock.setTimer(PAUSE_MS, () => learn(untilMs, done))
    })
  }
  return learn
}
