/** Brings a new cluster to the shape of its mix: spaces and users. */
import type { Client } from '../../../client/index.ts'
import type { Stage } from '../../run-case.ts'
import type { Mix } from '../../scenario.ts'
import { createSpaceWithRetries } from '../space-plan.ts'
import { spaceOf } from './operator.ts'
import { insist } from './retry.ts'
import { SET_UP_MS } from './shape.ts'
import { enableAuth } from './users.ts'

const POLL_MS = 50

export async function setUp(
  stage: Stage,
  root: Client,
  mix: Mix,
  spaces: { readonly shared: string; readonly strong: ReadonlySet<string> },
): Promise<void> {
  const { simulation, cluster } = stage
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  // Data servers get replicas only if they have joined.
  while (cluster.servers.some(({ running }) => running === undefined) && simulation.nowMs < SET_UP_MS / 2)
    await sleep(POLL_MS)
  for (const name of spaces.strong) if (name !== 'default') await createSpaceWithRetries(root, name, {}, sleep)
  if (mix.hasUsers !== true) return
  for (const name of new Set([spaces.shared, 'default']))
    await insist(stage, async () => enableAuth(spaceOf(root, name)))
}
