/** Bundle stub for the sharded space client, which the demo pages do not use. */
import type { ShardedSpace } from '../../src/client/index.ts'

export function openShardedSpace(): { readonly space: ShardedSpace; readonly close: () => void } {
  throw new Error('the demo pages have no client for sharded spaces')
}
