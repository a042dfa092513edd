/** `skein doctor` in the simulator. */
import { type ClientOptions, connectClient, httpGetText } from '../client/index.ts'
import { diagnose } from '../ops/doctor/index.ts'
import { type Finding, parseMetrics, rootCausesOf } from '../ops/health/index.ts'
import type { World } from '../platform/world/index.ts'

const MAX_METRICS_BYTES = 16 * 1024 * 1024

/** Resolves with the findings that the command prints. */
export async function examine(
  { world, options }: { readonly world: World; readonly options: ClientOptions },
  addresses: readonly string[],
): Promise<readonly Finding[]> {
  const examiner: Parameters<typeof diagnose>[0] = {
    world,
    options,
    clock: world.clock,
    addresses,
    connect: (endpoints) => connectClient(world, { ...options, endpoints }),
    async scrape(address, timeoutMs) {
      const text = await httpGetText(world, { address, path: '/metrics', timeoutMs, maxBytes: MAX_METRICS_BYTES })
      return text === undefined ? undefined : parseMetrics(text)
    },
    commands: {
      name: 'skein',
      line: (words) => `skein ${words}`,
      place: 'at the endpoints',
      howToReach: () => 'Start them.',
    },
  }
  const { findings, live } = await diagnose(examiner, false)
  return rootCausesOf(findings, live.cluster)
}
