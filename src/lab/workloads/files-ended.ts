/**
 * Files that a rule of the bucket ends after a day, which is short here. None may go earlier, whoever leads, crashes or
 * has a wrong clock. After the run days pass at once, and then exactly these files are gone: every version of the others
 * is still there, and the disks have the content of what is listed, and nothing else.
 */
import { utf8 } from '../../base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Ask } from './files-asking.ts'
import type { FilesRequest } from './files-client.ts'
import type { RightTime } from './files-clocks.ts'
import type { KeptVersions } from './files-versions.ts'
import { listVersions } from './files-versions.ts'
import type { Turn } from './sketch.ts'

/** An hour by which a wall clock jumps is several days, and no run lasts for one. */
export const DAY_MS = 600_000
const PREFIX = 'ended/'
/** Objects with more bytes are on disk. */
const INLINE_BYTES = 65_536
/** A server takes another one for lost that it has not heard for longer than this. */
const LEAP_MS = 200_000
/** Rules wait for so long after a clock has jumped. */
const STEADY_MS = DAY_MS / 24
const PAUSE_MS = 2_000
/** Files end on the second day, their old versions on the fourth, and what was deleted then leaves the disks. */
const MOST_LEAPS = 30
/** What is deleted leaves the disks ten minutes later, also if that is a mistake. */
const SURE_LEAPS = 4
const PAGE = 1_000

const RULE: FilesRequest = {
  method: 'PUT',
  path: '?lifecycle',
  body: utf8(
    `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>${PREFIX}</Prefix></Filter>` +
      '<Expiration><Days>1</Days></Expiration>' +
      '<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>' +
      '</Rule></LifecycleConfiguration>',
  ),
}

export interface EndedFiles {
  readonly problems: readonly string[]
  /** Gives the bucket its rule. If the server refuses because its clock is wrong, `settle` asks again. */
  prepare(ask: Ask): Promise<void>
  access(turn: Turn, ask: Ask): Promise<void>
  /** Lets days pass, and looks at what is left. */
  settle(world: Settled): Promise<void>
}

export type Settled = {
  readonly servers: readonly SimServer[]
  /** The machine that asks. Servers refuse a signature of another day. */
  readonly asker: Pick<SimServer['process'], 'clock'>
  readonly sleep: (ms: number) => Promise<void>
  readonly ask: Ask
  readonly versions: KeptVersions
}

export function createEnded(time: RightTime): EndedFiles {
  const problems: string[] = []
  const written: string[] = []
  /** A rule that was accepted is never written again, because that would hide its loss. */
  let hasRule = false

  const prepare = async (ask: Ask): Promise<void> => {
    hasRule ||= (await ask(RULE)).status === 200
  }
  const look = async (path: string, ask: Ask): Promise<void> => {
    const { status } = await ask({ method: 'GET', path })
    if (status === 404 && time.isRight()) problems.push(`rule: ${path} has ended on the day on which it was written`)
  }

  return {
    problems,
    prepare,
    async access(turn, ask) {
      const old = written[turn.integer(2, written.length)]
      if (old !== undefined && turn.fraction(3) < 0.4) return look(old, ask)
      const path = PREFIX + turn.id
      const { status } = await ask({ method: 'PUT', path, body: utf8(turn.id) })
      if (status === 200) written.push(path)
      return undefined
    },
    async settle({ servers, asker, sleep, ask, versions }) {
      const pass = async (ms: number): Promise<void> => {
        for (const { clock } of [asker, ...servers.map(({ process }) => process)]) clock.leap(ms)
        await sleep(PAUSE_MS)
      }
      await prepare(ask)
      if (!hasRule) problems.push('rule: the rule is refused although all clocks are right')
      if (time.isRight()) {
        time.stop()
        await pass(STEADY_MS)
        for (const path of written) await look(path, ask)
      }
      let left: readonly string[] = []
      for (let i = 0, rightSince = 0; i < MOST_LEAPS && i - rightSince < SURE_LEAPS; i++) {
        await pass(LEAP_MS)
        left = await whatIsLeft(servers, ask)
        if (left.length > 0) rightSince = i + 1
      }
      problems.push(...left)
      await versions.lookAtAll(ask)
    },
  }
}

async function whatIsLeft(servers: readonly SimServer[], ask: Ask): Promise<readonly string[]> {
  const all = await listVersions('', ask, PAGE)
  if (all === undefined) return ['rule: no server lists the versions']
  const late = all.filter(({ path }) => path.startsWith(PREFIX))
  if (late.length > 0) return [`rule: ${late.length} versions have not ended, such as ${late[0]?.path}`]
  const listed = all.filter(({ sizeBytes }) => sizeBytes > INLINE_BYTES).length
  const stored = new Set(
    servers.flatMap(({ process: { disk } }) =>
      disk.files().flatMap(({ path }) => /\/files\/.*\/([0-9a-f]{32})-\d+$/.exec(path)?.[1] ?? []),
    ),
  ).size
  return stored === listed ? [] : [`parts: the disks have the content of ${stored} versions, and ${listed} are listed`]
}
