/** Splits shards of a sharded space under load, and checks that all splits complete after healing. */
import { SkeinError, text } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import type { OperationContext } from './scenario-template.ts'

/** Keys at which shards may be split: at and between the partition keys in use. */
const KEYS = ['b/', 'e/', 'f', 'g/', 'o/', 'o0', 'p0', 'z/'] as const
const LIMIT_MS = 60_000
const POLL_MS = 100

/**
 * Expected rejections of a split: the shard is already splitting, its replicas are moving, or it already starts at that
 * key.
 */
const REFUSED: ReadonlySet<string> = new Set(['config-change-refused', 'invalid-request'])

/** Starts a shard split at a random key, ignoring expected rejections. */
export async function splitRandomShard({ client, integer }: OperationContext, space: string): Promise<void> {
  try {
    await client.spaces.split(space, KEYS[integer(4, KEYS.length)] ?? KEYS[0])
  } catch (error) {
    if (!(error instanceof SkeinError && REFUSED.has(error.code))) throw error
  }
}

/** Waits for all splits to complete, then checks that the shards cover the key space without gaps. */
export async function awaitSplits(
  client: Client,
  space: string,
  nowMs: () => number,
  sleep: (ms: number) => Promise<void>,
): Promise<readonly string[]> {
  const endMs = nowMs() + LIMIT_MS
  for (;;) {
    const parts = (await client.spaces.list()).filter(({ shard }) => shard?.of === space)
    const open = parts.filter(({ shard }) => shard?.parent === undefined)
    if (open.length === parts.length) return gapsIn(parts)
    if (nowMs() > endMs)
      return [`splits: ${parts.length - open.length} splits did not complete within ${LIMIT_MS / 1000} s`]
    await sleep(POLL_MS)
  }
}

function gapsIn(parts: readonly SpaceInfo[]): readonly string[] {
  const keys = parts.map(({ shard }) => [shard?.from, shard?.to].map((key) => (key === undefined ? '' : text(key))))
  const sorted = keys.sort(([a = ''], [b = '']) => (a < b ? -1 : 1))
  const isWhole = sorted.every(([from], at) => from === (sorted[at - 1]?.[1] ?? '')) && sorted.at(-1)?.[1] === ''
  return isWhole ? [] : [`splits: the shards have ${JSON.stringify(sorted)}`]
}
