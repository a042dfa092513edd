/** Parses `x-amz-copy-source`: a URL-encoded `BUCKET/KEY`, optionally followed by `?versionId=ID`. */
import { latin1, ok, type Result } from '../../platform/base/index.ts'
import { parseObjectPath, type S3Request } from './request.ts'
import { percentDecoded } from './percent-encoding.ts'
import { s3Error, type S3Error } from './errors.ts'

export type CopySource = {
  /** The objects that an ambiguously encoded `x-amz-copy-source` can mean. The first that exists is the source. */
  readonly places: readonly Pick<S3Request, 'bucket' | 'key'>[]
  readonly version: string | undefined
}

/** Matches `BUCKET/KEY?versionId=ID`. Accepts `%2F` for a slash, because some clients percent-encode the whole path. */
const SOURCE = /^(?:\/|%2[Ff])*([^/?%]+)(\/|%2[Ff])([^?]+)(?:\?versionId=([^&]*))?$/

export function parseCopySource(header: string): Result<CopySource, S3Error> {
  const [, bucket, separator, key = '', version = ''] = SOURCE.exec(header) ?? []
  if (bucket === undefined)
    return s3Error(
      'InvalidArgument',
      'x-amz-copy-source must be a URL-encoded BUCKET/KEY, with ?versionId=ID or without.',
    )
  // AWS decodes `+` in the source key as a space, as Go's and Java's form encoders need. Skein up to 0.4.0 read it
  // literally, so the literal key is tried first if the slash after the bucket is unencoded, as those releases
  // required.
  const spaced = key.replaceAll('+', ' ')
  const places: CopySource['places'][number][] = []
  for (const candidate of new Set(separator === '/' ? [key, spaced] : [spaced])) {
    const place = parseObjectPath(`/${bucket}/${candidate}`)
    if (!place.ok) return place
    places.push(place.value)
  }
  return ok({ places, version: latin1(percentDecoded(version)) || undefined })
}
