/**
 * What a cluster lacks after the restore of a rescue backup. It is one key of `default`, and counts only while the last
 * step of that restore is open, so servers need not know it.
 */
import { text as decodeText, type Result } from '../../platform/base/index.ts'
import { format, list, oneOf, ownBytes, record, text } from './codec.ts'
import type { ShardBounds } from './shard-bounds.ts'

export const MISSING_PARTS_KEY: string = 'skein/missing'

export type MissingPart =
  | { readonly type: 'space'; readonly name: string }
  /** The key ranges of a sharded space's lost shards. */
  | { readonly type: 'shards'; readonly name: string; readonly gaps: readonly ShardBounds[] }
  /** `name` is `BUCKET/KEY`. */
  | { readonly type: 'object'; readonly name: string }
  /** The object metadata is lost, or the content of too many objects to list. */
  | { readonly type: 'objects' }

/** `backup` identifies the restore, as in `RestoreEntry`. */
export type MissingParts = { readonly backup: Uint8Array; readonly parts: readonly MissingPart[] }

const MISSING_PARTS = format(
  'the missing parts of a restore',
  1,
  record<MissingParts>({
    backup: ownBytes,
    parts: list(
      oneOf<MissingPart>('missing part', {
        space: [0, { name: text() }],
        shards: [1, { name: text(), gaps: list(record<ShardBounds>({ start: ownBytes, end: ownBytes })) }],
        object: [2, { name: text() }],
        objects: [3, {}],
      }),
    ),
  }),
)

export const encodeMissingParts = (missing: MissingParts): Uint8Array => MISSING_PARTS.encode(missing)
export const decodeMissingParts = (encoded: Uint8Array): Result<MissingParts> => MISSING_PARTS.decode(encoded)

export function describeKeyRange({ start, end }: ShardBounds): string {
  const quoted = (key: Uint8Array): string => JSON.stringify(decodeText(key))
  return `from ${start.length === 0 ? 'the first' : quoted(start)} to ${end.length === 0 ? 'the last' : quoted(end)}`
}

export function describeMissingPart(part: MissingPart): string {
  switch (part.type) {
    case 'space':
      return `the space ${part.name}`
    case 'shards':
      return `the keys of ${part.name} ${part.gaps.map(describeKeyRange).join(' and ')}`
    case 'object':
      return `the object ${JSON.stringify(part.name)}`
    case 'objects':
      return 'objects'
    default:
      return part satisfies never
  }
}
