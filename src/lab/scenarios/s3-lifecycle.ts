/**
 * Lifecycle expiration check, with a shortened day. No object may expire early, despite failovers, crashes or wrong
 * clocks. After the run the clocks leap by days; then exactly the covered objects are gone, all other versions remain,
 * and the disks hold only listed data.
 */
import { utf8 } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { SendS3 } from './s3-retries.ts'
import type { SimS3Request } from './s3-client.ts'
import type { ClockAccuracy } from './s3-clock-accuracy.ts'
import { listVersions, type KeptVersions } from './s3-versions.ts'
import type { OperationContext } from './scenario-template.ts'

/**
 * Length of a day for lifecycle rules in this scenario: longer than any run, yet a one-hour wall clock jump spans
 * several days.
 */
export const DAY_MS = 600_000
const PREFIX = 'ended/'
/** Larger versions are always blobs. */
const INLINE_BYTES = 65_536
/** Size of each forward clock jump. After a longer one, servers would consider each other lost. */
const LEAP_MS = 200_000
/** Lifecycle rules pause for this long after a clock jump. */
const STEADY_MS = DAY_MS / 24
const PAUSE_MS = 2_000
/** Enough clock jumps for objects to expire (day 2), then noncurrent versions (day 4), then for garbage collection. */
const MAX_LEAPS = 30
/**
 * Extra clock jumps after the check first passes: garbage collection lags by ten minutes, also for wrongly deleted
 * data.
 */
const SURE_LEAPS = 4
const PAGE = 1_000

const RULE: SimS3Request = {
  method: 'PUT',
  path: '?lifecycle',
  body: utf8(
    `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>${PREFIX}</Prefix></Filter>` +
      '<Expiration><Days>1</Days></Expiration>' +
      '<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>' +
      '</Rule></LifecycleConfiguration>',
  ),
}

export interface LifecycleCheck {
  readonly problems: readonly string[]
  /** The number of objects that the rule must expire. */
  covered(): number
  /** Sets the bucket's lifecycle rule. If the request is rejected because of clock skew, `settle` retries it. */
  prepare(ask: SendS3): Promise<void>
  access(turn: OperationContext, ask: SendS3): Promise<void>
  /** Advances the clocks by days, then checks that exactly the objects covered by the lifecycle rule have expired. */
  settle(world: Settled): Promise<void>
}

export type Settled = {
  readonly servers: readonly SimServer[]
  /** The S3 client's machine. Its clock must jump with the servers', or they reject its request signatures. */
  readonly asker: Pick<SimServer['process'], 'clock'>
  readonly sleep: (ms: number) => Promise<void>
  readonly ask: SendS3
  readonly versions: KeptVersions
  readonly referencedBlobs: () => ReadonlySet<string>
}

export function createLifecycleCheck(time: ClockAccuracy): LifecycleCheck {
  const problems: string[] = []
  const written: string[] = []
  /** Never rewrite an accepted lifecycle rule, which would hide its loss. */
  let hasRule = false

  const prepare = async (ask: SendS3): Promise<void> => {
    hasRule ||= (await ask(RULE)).status === 200
  }
  const look = async (path: string, ask: SendS3): Promise<void> => {
    const { status } = await ask({ method: 'GET', path })
    if (status === 404 && time.isRight()) problems.push(`lifecycle: ${path} expired on the day on which it was written`)
  }

  return {
    problems,
    covered: () => written.length,
    prepare,
    async access(turn, ask) {
      const old = written[turn.integer(2, written.length)]
      if (old !== undefined && turn.fraction(3) < 0.4) return look(old, ask)
      const path = PREFIX + turn.id
      const { status } = await ask({ method: 'PUT', path, body: utf8(turn.id) })
      if (status === 200) written.push(path)
      return undefined
    },
    async settle({ servers, asker, sleep, ask, versions, referencedBlobs }) {
      const pass = async (ms: number): Promise<void> => {
        for (const { clock } of [asker, ...servers.map(({ process }) => process)]) clock.leap(ms)
        await sleep(PAUSE_MS)
      }
      await prepare(ask)
      if (!hasRule) problems.push('lifecycle: the rule is refused although all clocks are right')
      if (time.isRight()) {
        time.stop()
        await pass(STEADY_MS)
        for (const path of written) await look(path, ask)
      }
      let left: readonly string[] = []
      for (let i = 0, rightSince = 0; i < MAX_LEAPS && i - rightSince < SURE_LEAPS; i++) {
        await pass(LEAP_MS)
        left = await whatIsLeft({ servers, ask, referencedBlobs })
        if (left.length > 0) rightSince = i + 1
      }
      problems.push(...left)
      await versions.lookAtAll(ask)
    },
  }
}

async function whatIsLeft({
  servers,
  ask,
  referencedBlobs,
}: Pick<Settled, 'servers' | 'ask' | 'referencedBlobs'>): Promise<readonly string[]> {
  const all = await listVersions('', ask, PAGE)
  if (all === undefined) return ['lifecycle: no server lists the versions']
  const late = all.filter(({ path }) => path.startsWith(PREFIX))
  if (late.length > 0) return [`lifecycle: ${late.length} versions have not expired, such as ${late[0]?.path}`]
  const listed = all.filter(({ sizeBytes }) => sizeBytes > INLINE_BYTES).length
  const sizes = blobSizesOn(servers)
  const stored = [...sizes.values()].filter((sizeBytes) => sizeBytes > INLINE_BYTES).length
  if (stored !== listed)
    return [`orphaned-blobs: the disks have the content of ${stored} versions, and ${listed} are listed`]
  // A smaller version may be inline, a blob or in a pack, which only the metadata tells.
  const referenced = referencedBlobs()
  const orphan = [...sizes].find(([id]) => !referenced.has(id))
  return orphan === undefined ? [] : [`orphaned-blobs: no version refers to ${orphan[0]}, of ${orphan[1]} bytes`]
}

/** The size of each blob that has a chunk on some disk, by its id. */
function blobSizesOn(servers: readonly SimServer[]): ReadonlyMap<string, number> {
  const blobs = new Map<string, Map<string, number>>()
  for (const { path, size } of servers.flatMap(({ process }) => process.disk.files())) {
    const [, id, chunk = ''] = /\/files\/.*\/([0-9a-f]{32})-(\d+)$/.exec(path) ?? []
    if (id === undefined) continue
    const chunks = blobs.get(id) ?? new Map<string, number>()
    blobs.set(id, chunks.set(chunk, Math.max(size, chunks.get(chunk) ?? 0)))
  }
  return new Map(Array.from(blobs, ([id, chunks]) => [id, [...chunks.values()].reduce((sum, size) => sum + size, 0)]))
}
