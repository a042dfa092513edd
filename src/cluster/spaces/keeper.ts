/**
 * Dispatches a member's events to the spaces module. It tracks peers' replicas from the first connection on; `begin`
 * adds the components that need the recovered home group.
 */
import { LEVELS } from '../../platform/base/index.ts'
import type { ServedCopy } from '../../protocol/wire/index.ts'
import { createAvailableCopies } from './available.ts'
import { HOME_GROUP } from '../member/index.ts'
import type { MemberListener, MemberState } from '../member/index.ts'
import { createServedCopies } from './whereabouts.ts'
import type { KeptFigures } from './figures.ts'
import type { SpaceKeeping } from './keeping.ts'

/** The components that `begin` adds once the home group is recovered. */
export type KeeperParts = Pick<MemberListener, 'onLeader' | 'onSpaces'> & {
  readonly figures: Pick<KeptFigures, 'of' | 'sizeOf'>
  /** The serving local replicas. */
  readonly served: () => readonly ServedCopy[]
}

export type WhereFilesAre = Pick<MemberListener, 'hasFiles' | 'mayHaveFiles'>

export type SpaceKeeper = MemberListener &
  Pick<SpaceKeeping, 'served' | 'available'> & {
    begin(parts: KeeperParts): void
    /** Registers the functions that tell which servers store blobs. */
    followFiles(files: WhereFilesAre): void
  }

export function createSpaceKeeper(member: MemberState): SpaceKeeper {
  const { world, self, settings, storage, identity, directory, transport, groups } = member
  let parts: KeeperParts | undefined
  let isDiskFull = false
  let files: WhereFilesAre = { hasFiles: () => false, mayHaveFiles: () => false }
  const served = createServedCopies({
    world,
    self,
    own: {
      copies: () => parts?.served() ?? [],
      site: settings.site,
      isFull: () => isDiskFull,
      figures: () => parts?.figures.of(HOME_GROUP),
    },
    peers: () => directory.peers,
    isAllowed: () => identity.current.level >= LEVELS.spaces,
    send: (to, frame) => transport.send(to, frame),
  })
  const available = createAvailableCopies({
    ...member,
    cluster: identity.current.cluster,
    home: () => groups.get(HOME_GROUP),
    sizeOf: (space) => parts?.figures.sizeOf(space),
  })
  const stopListening = storage.listen({
    onLogFull(isFull) {
      isDiskFull = isFull
      served.changed()
    },
    onEnginePressure() {},
    onEngineDurable() {},
  })
  return {
    served,
    available,
    begin: (begun) => void (parts = begun),
    followFiles: (asked) => void (files = asked),
    onFrame(from, frame) {
      if (frame.type === 'spaces') served.heard(from, frame)
      else available.onFrame(from, frame)
    },
    onUp: (peer, lane) => (lane === 'bulk' ? available : served).onUp(peer),
    onDown: (peer, lane) => (lane === 'bulk' ? available : served).onDown(peer),
    onDrain: (peer) => available.onDrain(peer),
    onLeader: () => parts?.onLeader(),
    // The feature level may now allow an announcement that was suppressed before.
    onMembers: () => served.changed(),
    onSpaces: () => parts?.onSpaces(),
    hasFiles: (server) => files.hasFiles(server),
    mayHaveFiles: (server) => files.mayHaveFiles(server),
    siteOf: (server) => (served.hasSite(server) ? served.siteOf(server) : undefined),
    close() {
      stopListening()
      served.close()
      available.closeAll()
    },
  }
}
