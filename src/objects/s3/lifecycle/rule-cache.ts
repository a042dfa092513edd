/** Caches all buckets' lifecycle rules, so that `x-amz-expiration` needs no extra read. May be briefly stale. */
import { latin1, utf8 } from '../../../platform/base/index.ts'
import type { PrefixWatcher, ObjectHead } from '../../metadata/index.ts'
import type { HeaderList } from '../response.ts'
import type { S3Request } from '../request.ts'
import { percentEncoded } from '../percent-encoding.ts'
import { httpDate } from '../../../protocol/http/index.ts'
import { DAY_MS, RULES } from './keys.ts'
import { expiryOf, storedRules, type LifecycleRule } from './rules.ts'

export type RuleCache = {
  readonly follower: PrefixWatcher
  /**
   * Updates a bucket's cached lifecycle rules after this server wrote them. `rules` is undefined if they were deleted.
   */
  readonly note: (bucket: string, rules: Uint8Array | undefined) => void
  /** Returns the `x-amz-expiration` header for an object's current version. */
  readonly expirationHeaders: (
    object: Pick<S3Request, 'bucket' | 'key'>,
    head: Pick<ObjectHead, 'sizeBytes' | 'modifiedMs'>,
  ) => HeaderList
}

export function createRuleCache(dayMs: number = DAY_MS): RuleCache {
  const rulesByBucket = new Map<string, readonly LifecycleRule[]>()
  const note: RuleCache['note'] = (bucket, rules) =>
    void (rules === undefined ? rulesByBucket.delete(bucket) : rulesByBucket.set(bucket, storedRules(rules)))
  const bucketOf = (key: Uint8Array): string => latin1(key).slice(RULES.length)
  return {
    note,
    follower: {
      prefix: RULES,
      onRead(stored) {
        rulesByBucket.clear()
        for (const { key, value } of stored) note(bucketOf(key), value)
      },
      onChange: ({ stored, isDeleted }) => note(bucketOf(stored.key), isDeleted ? undefined : stored.value),
    },
    expirationHeaders({ bucket, key }, head) {
      const end = expiryOf(rulesByBucket.get(bucket) ?? [], key, head, dayMs)
      if (end === undefined) return []
      return [
        ['x-amz-expiration', `expiry-date="${httpDate(end.atMs)}", rule-id="${percentEncoded(utf8(end.rule.id))}"`],
      ]
    },
  }
}
