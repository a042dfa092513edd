/** Keeps a restore from publishing an object that was private when it was backed up. */
import { encodeBucketPolicy, POLICIES, publicPrefixesIn } from '../../objects/metadata/index.ts'
import { policyFor } from '../../objects/s3/index.ts'
import { EMPTY, latin1, utf8 } from '../../platform/base/index.ts'
import type { BackupContext } from './context.ts'
import { readListing, type Listing } from './listing.ts'
import { mergeObjects, type SavedListings, type SavedObject } from './saved-objects.ts'

/** The public prefixes of buckets, by bucket name. */
export type PublicPrefixes = ReadonlyMap<string, readonly string[]>

export interface SavedPolicies {
  /** Whether the object was private, and would be public in a bucket with these prefixes. */
  wouldPublish(object: SavedObject, prefixes: readonly string[] | undefined): boolean
  /**
   * The policy for a new bucket. A backup also has the objects that were deleted while it ran, perhaps so that their
   * prefix could be made public. Such a prefix stays private.
   */
  forNewBucket(bucket: string, savedPolicy: Uint8Array): Promise<Uint8Array>
}

export const bucketOf = ({ name }: SavedObject): string => name.slice(0, name.indexOf('/'))

export const isUnder = ({ name }: SavedObject, prefixes: readonly string[] = []): boolean =>
  prefixes.some((prefix) => name.startsWith(latin1(utf8(prefix)), name.indexOf('/') + 1))

/** A damaged policy counts as private. The restore itself reports the damage. */
const ignoreDamage = (): void => {}

export async function readPolicies(context: BackupContext, objects: SavedListings): Promise<SavedPolicies> {
  const { listings } = objects
  const saved = new Map<Listing, PublicPrefixes>()
  for (const listing of listings) {
    const policies = new Map<string, readonly string[]>()
    for await (const { name, value } of readListing(context, listing, POLICIES, ignoreDamage))
      policies.set(name.slice(POLICIES.length), publicPrefixesIn(value))
    saved.set(listing, policies)
  }

  const wouldPublish: SavedPolicies['wouldPublish'] = (object, prefixes) => {
    // Anonymous clients read only current versions.
    if (object.isOld || object.isMarker || !isUnder(object, prefixes)) return false
    return object.policiesFrom.some((listing) => !isUnder(object, saved.get(listing)?.get(bucketOf(object))))
  }

  const hasPrivateObject = async (bucket: string, prefix: string): Promise<boolean> => {
    if (listings.every((listing) => saved.get(listing)?.get(bucket)?.includes(prefix) === true)) return false
    for await (const object of mergeObjects(context, objects, `${bucket}/${latin1(utf8(prefix))}`, ignoreDamage))
      if (wouldPublish(object, [prefix])) return true
    return false
  }

  return {
    wouldPublish,
    async forNewBucket(bucket, savedPolicy) {
      const prefixes = publicPrefixesIn(savedPolicy)
      const safe: string[] = []
      for (const prefix of prefixes) if (!(await hasPrivateObject(bucket, prefix))) safe.push(prefix)
      if (safe.length === prefixes.length) return savedPolicy
      const narrowed = policyFor(bucket, safe)
      return narrowed.ok && safe.length > 0 ? encodeBucketPolicy(narrowed.value) : EMPTY
    },
  }
}
