/** Combines a member with its spaces: `default`, the other local replicas, and the replica and leader rebalancers. */
import type { MemberId, Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'
import type { AskedHistory } from '../../protocol/wire/index.ts'
import { createApi, historyOf, openMember, remembered } from '../member/index.ts'
import { moveAvailableCopies } from './available-moves.ts'
import { createCopies } from './catalogue-follower.ts'
import type {
  AskToJoin,
  KeptDays,
  KeptJobs,
  Remembered,
  Levels,
  OpenedMember,
  Past,
  Requests,
  ServerEvent,
  ServerOptions,
  ServerStatus,
} from '../member/index.ts'
import { createLateCopies, type LateCopies } from './late-copies.ts'
import { createMover } from './mover.ts'
import { createSpaceFigures } from './figures.ts'
import type { SpaceKeeper, WhereFilesAre } from './keeper.ts'
import { createServerFigures, type ServerFigures } from './server-figures.ts'
import { createSpaceKeeper } from './keeper.ts'
import type { Spaces } from './spaces.ts'
import { createSpaces } from './spaces.ts'
import { spreadLeaders } from './spreader.ts'
import { cutLargeParts } from './parts/growth.ts'
import { partsOfPast } from './parts/told.ts'

/** A server without its listener. The API handlers call it, and the listener hands it peer connections. */
export interface Server {
  readonly memberId: MemberId
  /** The secret that all servers of the cluster share. */
  readonly clusterKey: Uint8Array
  /** The API of the space `default`. */
  readonly requests: Requests
  readonly spaces: Spaces
  /** The local replicas that lag far behind. */
  readonly late: LateCopies
  /** A clock with the cluster's median wall time. */
  readonly clock: World['clock']
  /** Background tasks. */
  readonly tasks: Tasks
  readonly past: Pick<Past, 'tell'>
  /** Yields the JSON of a `HistoryAnswer` in chunks. */
  history(asked: AskedHistory): Iterator<string, void>
  /** Samples the aggregate metrics of the local replicas. */
  readonly figures: () => ServerFigures
  /** Adds a sample to the metrics history, in `PAST_FIGURES` order. */
  readonly keepFigures: (values: readonly number[]) => void
  /** This server's view of the cluster's event history. */
  readonly remembered: () => Remembered
  readonly days: KeptDays
  readonly jobs: Pick<KeptJobs, 'keepOnly'>
  /** Calls `ended` with the API of each local replica that stops serving, so that its streams can be closed. */
  onCopyEnd(ended: (requests: Requests) => void): void
  /**
   * Registers the functions that tell which servers store blobs. A member is not removed until its blobs have moved.
   */
  followFiles(files: WhereFilesAre): void
  acceptPeer(connection: Connection, firstBytes: Uint8Array): ConnectionHandlers
  status(): ServerStatus
  readonly need: Levels['need']
  /** Graceful shutdown, step 1: notifies peers and transfers leadership where possible. */
  handOver(done: () => void): void
  /**
   * Graceful shutdown, step 2, after the listener has drained: briefly waits for available spaces to replicate local
   * writes.
   */
  handOverWrites(done: () => void): void
  /** Graceful shutdown, step 3: flushes to disk and closes. */
  close(done: () => void): void
}

/** Opens a member and its space replicas. Errors: those of `openMember`. */
export function openServer(
  world: World,
  options: ServerOptions,
  onEvent: (event: ServerEvent) => void,
  done: (result: Result<Server>) => void,
  join?: AskToJoin,
): void {
  openMember({ world, options, onEvent, ...(join && { join }), listen: createSpaceKeeper }, (opened) =>
    done(opened.ok ? ok(serverOf(opened.value)) : opened),
  )
}

function serverOf({ member, home, held, listener: keeper, close }: OpenedMember<SpaceKeeper>): Server {
  const { served, available } = keeper
  const keeping = { member, home, served, available }
  let onCopyEnd: (requests: Requests) => void = () => undefined
  const api = createApi(member, home, () => served.homeFiguresOf(home.status().leader ?? member.self)?.sizeBytes)
  const figures = createSpaceFigures(keeping)
  const copies = createCopies({ keeping, held, figures, onEnd: (requests) => onCopyEnd(requests) })
  const mover = createMover(keeping)
  const availableMoves = moveAvailableCopies(keeping)
  const spaces = createSpaces(keeping, copies, mover, api.requests.users)
  spreadLeaders(keeping)
  cutLargeParts(keeping, spaces)
  const late = createLateCopies(keeping)
  const onSpaces = (): void => {
    copies.look()
    mover.wake()
    availableMoves.wake()
    served.changed()
  }
  keeper.begin({ served: copies.served, figures, onSpaces, onLeader: api.onLeader })
  onSpaces()
  return {
    memberId: member.self,
    clusterKey: member.options.clusterKey,
    requests: api.requests,
    spaces,
    late,
    clock: member.clocks.agreed.clock,
    tasks: member.tasks,
    past: member.past,
    history: (asked) => historyOf(member, asked, (events) => partsOfPast(keeping, events)),
    figures: createServerFigures(keeping),
    keepFigures: member.figures.add,
    remembered: () => remembered(member),
    days: member.days,
    jobs: member.jobs,
    onCopyEnd: (ended) => void (onCopyEnd = ended),
    followFiles: keeper.followFiles,
    acceptPeer: member.acceptPeer,
    status: () => api.requests.status(),
    need: member.levels.need,
    handOver: (then) => member.stopper.handOver(then),
    handOverWrites: (then) => available.handOver(then),
    close(then) {
      for (const part of [member.tasks, api, figures, late, copies]) part.close()
      close(then)
    },
  }
}
