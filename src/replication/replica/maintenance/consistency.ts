/** Checks that all replicas hold the same keys: hashes them, and compares the hashes if this server leads. */
import type { MemberId } from '../../../platform/base/index.ts'
import type { HashScope } from '../../../storage/mvcc/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import { ALARM_ACTION, ALARM_TYPE, ALARM_REQUEST } from '../../../protocol/etcd/index.ts'
import type { Tasks, Uptime } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { createHashCheck } from './hash-check.ts'
import { createHashes } from './hash-queue.ts'
import { createIndexChecker } from './index-checker.ts'
import type { DefinitionsSample } from './index-definitions.ts'
import type { ProposalRequest, Replica, ReplicaOptions, StoreView, Transport } from '../types.ts'

export type ConsistencyHost = {
  readonly tasks: Tasks | undefined
  readonly uptime: Uptime
  readonly transport: Pick<Transport, 'sendControl'>
  readonly store: () => StoreView
  /** The keys and revisions that a consistency hash may cover after a shard split; undefined for all. */
  readonly scope: () => HashScope | undefined
  readonly definitions: () => DefinitionsSample | undefined
  readonly leads: () => boolean
  readonly config: () => Config
  readonly propose: (request: ProposalRequest) => void
}

export type ConsistencyFrame = Extract<PeerFrame, { type: 'hashRequest' | 'hashReply' | 'indexHash' }>

export interface Consistency extends Pick<Replica, 'hashKeys'> {
  onFrame(from: MemberId, frame: ConsistencyFrame): void
  close(): void
}

/** Timeout for committing an alarm, in election timeouts. */
const ALARM_ELECTION_TIMEOUTS = 3

export function createConsistency(world: World, options: ReplicaOptions, host: ConsistencyHost): Consistency {
  const { group, self, compareIntervalMs: everyMs } = options
  const hashes = createHashes(world, host.store, host.scope)
  const raise = (member: MemberId): void => {
    const request = { action: ALARM_ACTION.activate, memberId: member, alarm: ALARM_TYPE.corrupt }
    const deadlineMs = world.clock.monotonicMs() + options.raft.electionTimeoutMs * ALARM_ELECTION_TIMEOUTS
    host.propose({ kind: 'alarm', bytes: ALARM_REQUEST.encode(request), session: undefined, deadlineMs })
  }
  const indexChecker = createIndexChecker(world, host.store, () => raise(self))
  const hashCheck = createHashCheck(
    world,
    { tasks: host.tasks, everyMs },
    {
      group,
      self,
      leads: host.leads,
      uptime: host.uptime,
      others: () => membersOf(host.config()).filter((member) => member !== self),
      hash(revision, done) {
        indexChecker.start()
        hashes.compute('own', revision, done)
      },
      definitions: host.definitions,
      send: (to, frame) => void host.transport.sendControl(to, frame),
      raise,
    },
  )
  return {
    hashKeys: (kind, revision, done) => hashes.compute(kind, revision, done),
    onFrame(from, frame) {
      if (frame.type === 'hashRequest') hashCheck.onRequest(from, frame)
      else if (frame.type === 'indexHash') hashCheck.onIndexHash(from, frame)
      else hashCheck.onReply(from, frame)
    },
    close() {
      hashCheck.close()
      hashes.close()
      indexChecker.close()
    },
  }
}

function membersOf({ voters, votersOutgoing, learners }: Config): readonly MemberId[] {
  return [...new Set([...voters, ...votersOutgoing, ...learners])]
}
