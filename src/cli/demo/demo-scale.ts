/**
 * `skein demo scale`: a cluster grows under load and shrinks afterwards. It runs in the simulator, because servers that
 * share one machine's cores would gain nothing by growing.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { growAndShrink } from '../../lab/index.ts'
import type { Narrator } from './demo-failover.ts'

/** In fully busy servers. `npm run bench -- large-cluster growth` offers the load of twelve. */
const PEAK_LOAD = 3

export async function runScaleDemo({ chapter, narrate }: Narrator): Promise<void> {
  const { problems } = await growAndShrink({ seed: 1, peakLoad: PEAK_LOAD, yieldMacrotask }, { chapter, say: narrate })
  if (problems.length > 0) throw new SkeinError(failure('internal', problems.join('; ')))
}
