/** The sections of docs/performance.md, in its order, then those that only compare builds. */
import { embedded } from './embedded.ts'
import { failover } from './failover.ts'
import { footprint } from './footprint.ts'
import { keys } from './keys.ts'
import { kubernetes } from './kubernetes.ts'
import { latency } from './latency.ts'
import { objects } from './objects.ts'
import { queues } from './queues.ts'
import type { Section } from './section.ts'
import { shards } from './shards.ts'

export const SECTIONS: readonly Section[] = [
  embedded,
  keys,
  latency,
  failover,
  footprint,
  kubernetes,
  queues,
  objects,
  shards,
]
