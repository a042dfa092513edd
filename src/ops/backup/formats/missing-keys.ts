/** Restores only absent keys, because anything that clients have written since the backup is newer. */
import type { Operation, ShardedSpace } from '../../../client/index.ts'

export type SavedKey = { readonly key: Uint8Array; readonly value: Uint8Array; readonly lease?: bigint }
/** The client methods that strong and sharded spaces have in common. */
type KeySpace = Pick<ShardedSpace<Uint8Array>, 'get' | 'put' | 'op' | 'when' | 'txn'>

/**
 * Larger key-value pairs are restored by a get and a put: a put-if-absent transaction repeats the key, and is limited
 * to 1.5 MiB.
 */
const MAX_BYTES = 1_400_000

/** Calls `write` with a put-if-absent operation for each key. */
export async function putMissing(
  space: KeySpace,
  saved: readonly SavedKey[],
  write: (operations: readonly Operation<unknown>[]) => Promise<unknown>,
): Promise<void> {
  const operations: Operation<unknown>[] = []
  for (const { key, value, lease } of saved) {
    const options = lease === undefined ? {} : { lease }
    if (key.length + value.length > MAX_BYTES) {
      if ((await space.get(key)) === undefined) await space.put(key, value, options)
    } else
      operations.push(
        space
          .txn()
          .if(space.when(key).missing())
          .do(space.op.put(key, value, options))
          .nested(),
      )
  }
  if (operations.length > 0) await write(operations)
}
