/**
 * A member with everything that it serves: the space `default`, the copies of other spaces, and the parts that move copies
 * and leaders.
 */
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

/** A member without its port. The APIs on the port call it, and the port passes it the connections of other members. */
export interface Server {
  readonly memberId: MemberId
  /** The secret that all servers of the cluster share. */
  readonly clusterKey: Uint8Array
  /** What can be asked about the space `default`. */
  readonly requests: Requests
  readonly spaces: Spaces
  /** Which copies here are far behind. */
  readonly late: LateCopies
  /** Its wall time is the one on which most servers agree. */
  readonly clock: World['clock']
  /** What this server does in the background. */
  readonly tasks: Tasks
  readonly past: Pick<Past, 'tell'>
  /** Returns what this server remembers of its past: the JSON text of a `HistoryAnswer`, in pieces. */
  history(asked: AskedHistory): Iterator<string, void>
  /** Returns what the past keeps of all copies here together. */
  readonly figures: () => ServerFigures
  /** Adds what has happened in the last moments to the past. The values stand in the order of `PAST_FIGURES`. */
  readonly keepFigures: (values: readonly number[]) => void
  /** Returns what this server knows of the past of all servers. */
  readonly remembered: () => Remembered
  readonly days: KeptDays
  readonly jobs: Pick<KeptJobs, 'keepOnly'>
  /**
   * Calls `ended` each time a copy of a space stops serving here, with the requests of that copy, so that its streams
   * can be ended.
   */
  onCopyEnd(ended: (requests: Requests) => void): void
  /** From now on these functions say which servers have large files. A server does not leave the cluster before they have moved. */
  followFiles(files: WhereFilesAre): void
  acceptPeer(connection: Connection, firstBytes: Uint8Array): ConnectionHandlers
  status(): ServerStatus
  readonly need: Levels['need']
  /**
   * Does the first part of a graceful stop: tells the other members, and hands leadership over if one of them can take
   * it.
   */
  handOver(done: () => void): void
  /**
   * Does the second part of a graceful stop, once the port has answered its clients: waits a moment until other copies
   * of available spaces have the last writes of this server.
   */
  handOverWrites(done: () => void): void
  /** Does the last part of a graceful stop: makes everything durable and closes. */
  close(done: () => void): void
}

/** Opens a member and the copies of its spaces. Failures: those of `openMember`. */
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
