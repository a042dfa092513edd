/** The workloads that `mixed` draws from. Most are those of the scenarios for single features. */
import { drawsOf } from '../../sim/keyed-random.ts'
import { TOPOLOGIES } from '../../topologies.ts'
import { BANK } from '../bank.ts'
import { BULLMQ } from '../bullmq.ts'
import { COUNTER } from '../counter.ts'
import { CROSS_SHARD_KEYS } from '../cross-shard.ts'
import { ELECTION } from '../election.ts'
import { LEAPING_FAULTS, startLeases } from '../lease.ts'
import { APPEND } from '../list-append.ts'
import { startLocks } from '../lock.ts'
import { OFFLINE_CLIENTS, OFFLINE_SPACE } from '../offline-clients.ts'
import { RATE_LIMIT } from '../rate-limit.ts'
import { REGISTER } from '../register.ts'
import { BUCKET } from '../s3-retries.ts'
import { OBJECTS } from '../s3.ts'
import { startTemplate } from '../scenario-template.ts'
import { SET } from '../set.ts'
import { checkRestoredIndexes, INDEXED_SPACE, SHARDED_INDEX_KEYS } from '../sharded-indexes.ts'
import { SHARDED_KEYS, SHARDED_SPACE } from '../sharding.ts'
import { startWatches } from '../watch.ts'
import { fromTemplate } from './template-workload.ts'
import { ARCHIVE } from './workload-archive.ts'
import { CONFIG } from './workload-config.ts'
import { CRDT_SPACE, CRDTS } from './workload-crdts.ts'
import { ERRANDS, IMPERFECT_CLIENTS } from './workload-imperfect.ts'
import { INDEXES } from './workload-indexes.ts'
import { QUERIES } from './workload-queries.ts'
import { LEASE_READS } from './workload-lease-reads.ts'
import { AUDIT_LOG } from './workload-notary.ts'
import { JOBS } from './workload-queue.ts'
import { LINKED_SITES } from './workload-sites.ts'
import { RUNS } from './workload-steps.ts'
import { TABLES } from './workload-tables.ts'
import type { MixedWorkload, WorkloadHooks } from './workload.ts'

const BULLMQ_CHANCE = 0.4

/** Also runs transactions across shards, in a space of their own. */
const startSharded: MixedWorkload['start'] = (stage, { clients }) => {
  const within = startTemplate(SHARDED_KEYS, stage, clients, SHARDED_KEYS.name)
  const across = startTemplate(CROSS_SHARD_KEYS, stage, clients, CROSS_SHARD_KEYS.name)
  return {
    clients: { ...within.clients, ...across.clients },
    prepare: async () => void (await Promise.all([within.prepare(), across.prepare()])),
    settle: async (members) => void (await Promise.all([within.settle?.(members), across.settle?.(members)])),
    check() {
      const [first, second] = [within.check(), across.check()]
      return { ...first, tally: second.tally ?? {}, problems: [first, second].flatMap(({ problems = [] }) => problems) }
    },
  }
}

/** In some seeds a BullMQ application runs beside the native queue. Its checker needs the jobs that a full store drops. */
const startQueues: MixedWorkload['start'] = (stage, given) => {
  const { clients, mix } = given
  const native = JOBS.start(stage, given)
  const isPossible = !mix.operators.includes('quota')
  if (!isPossible || drawsOf(stage.seed, 'mix', 'bullmq').fraction(14) >= BULLMQ_CHANCE) return native
  const bullmq = startTemplate(BULLMQ, stage, clients, BULLMQ.name)
  const check: WorkloadHooks['check'] = () => {
    const [first, second] = [native.check(), bullmq.check()]
    const tally = Object.entries(second.tally ?? {}).map(([name, count]) => [`${BULLMQ.name} ${name}`, count] as const)
    const problems = [first, second].flatMap(({ problems = [] }) => problems)
    return { ...first, problems, tally: { ...first.tally, ...Object.fromEntries(tally) } }
  }
  return {
    ...native,
    clients: { ...native.clients, ...bullmq.clients },
    settle: async (members) => void (await Promise.all([native.settle?.(members), bullmq.settle?.(members)])),
    check,
  }
}

export const WORKLOADS: readonly MixedWorkload[] = [
  fromTemplate(REGISTER),
  fromTemplate(APPEND),
  fromTemplate(BANK),
  fromTemplate(SET),
  fromTemplate(COUNTER),
  fromTemplate(ELECTION),
  fromTemplate(RATE_LIMIT),
  CONFIG,
  { ...JOBS, start: startQueues },
  fromTemplate(IMPERFECT_CLIENTS, { data: { kind: 'strong', name: ERRANDS } }),
  {
    name: 'watch',
    data: { kind: 'strong', name: 'watched' },
    needsHistory: true,
    start: (stage, { clients }) => startWatches(stage, clients),
  },
  {
    name: 'lease',
    data: { kind: 'strong', name: 'leases' },
    needsHistory: true,
    withoutFaults: LEAPING_FAULTS,
    start: (stage, given) => startLeases(stage, given, TOPOLOGIES.lan.electionTimeoutMs),
  },
  {
    name: 'lock',
    data: { kind: 'strong', name: 'locks' },
    needsHistory: true,
    start: (stage, { clients }) => startLocks(stage, clients),
  },
  fromTemplate(SHARDED_KEYS, { data: { kind: 'sharded', name: SHARDED_SPACE }, start: startSharded }),
  fromTemplate(CRDTS, { data: { kind: 'available', name: CRDT_SPACE } }),
  fromTemplate(OFFLINE_CLIENTS, { data: { kind: 'available', name: OFFLINE_SPACE } }),
  fromTemplate(OBJECTS, { data: { kind: 'bucket', name: BUCKET }, settlesLast: true }),
  LEASE_READS,
  LINKED_SITES,
  AUDIT_LOG,
  RUNS,
  INDEXES,
  QUERIES,
  TABLES,
  ARCHIVE,
  fromTemplate(SHARDED_INDEX_KEYS, {
    data: { kind: 'sharded', name: INDEXED_SPACE },
    permitsUser: true,
    checkRestored: async ({ root, name }, state) => checkRestoredIndexes(root, name, state),
  }),
]
