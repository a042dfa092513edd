/** The tours of `npm run bench -- api`, and the guides that have none. */
import type { Tour } from '../tour.ts'
import { BULLMQ, QUEUES, SCHEDULES, STEPS } from './jobs.ts'
import { COORDINATION, HISTORY, KEYS, TRANSACTIONS } from './keys.ts'
import { CHECKER, NOTARY, OBJECTS, START, TRANSFER } from './operations.ts'
import { INDEXES, SEARCH, TABLES } from './queries.ts'
import { CRDTS, OFFLINE, SHARDS } from './spaces.ts'

export const TOURS: readonly Tour[] = [
  KEYS,
  HISTORY,
  TRANSACTIONS,
  COORDINATION,
  INDEXES,
  SEARCH,
  TABLES,
  QUEUES,
  SCHEDULES,
  STEPS,
  BULLMQ,
  OBJECTS,
  CRDTS,
  OFFLINE,
  SHARDS,
  START,
  TRANSFER,
  NOTARY,
  CHECKER,
]

/** Why a guide has no tour. */
export const WITHOUT_TOUR: Readonly<Record<string, string>> = {
  kubernetes: 'It needs kube-apiserver: npm run bench -- kubernetes.',
  'log-in': 'Better Auth is no dependency of this repository. The adapter makes the calls of the tour indexes.',
  outbox: 'It is an example program, whose only call is a push with an id.',
  scaling: 'It needs a cluster that grows: npm run bench -- large-cluster growth.',
  'simulation-testing': 'It runs no real server: npm run bench -- lab.',
  sites: 'It needs two clusters: npm run bench -- sites.',
  'three-instances': 'It needs three servers: npm run bench -- performance embedded.',
}
