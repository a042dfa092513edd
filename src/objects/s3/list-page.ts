/** Parses a ListObjectsV2 response, for clients that request `encoding-type=url`. */
import { err, failure, latin1, ok, text, utf8, type Result } from '../../platform/base/index.ts'
import { percentDecoded } from './percent-encoding.ts'
import { readXml, type Element } from './xml.ts'

/** An object in a ListObjectsV2 response. `modified` is an ISO 8601 timestamp. */
export type ListedObject = { readonly key: string; readonly sizeBytes: number; readonly modified: string }
export type ListPage = {
  readonly files: readonly ListedObject[]
  /** `CommonPrefixes`, if the request had a delimiter. */
  readonly folders: readonly string[]
  /** The continuation token. Undefined on the last page. */
  readonly next: string | undefined
}

const textOf = ({ children }: Element, name: string): string =>
  children.find((child) => child.name === name)?.text ?? ''

export function readListPage(body: Uint8Array): Result<ListPage> {
  const read = readXml(body)
  if (!read.ok || read.value.name !== 'ListBucketResult')
    return err(failure('protocol-error', 'the response to ListObjectsV2 is not a listing: is this an S3 server?'))
  const list = read.value
  const isEncoded = textOf(list, 'EncodingType') === 'url'
  const nameIn = (element: Element, field: string): string => {
    const name = textOf(element, field)
    return isEncoded ? text(percentDecoded(latin1(utf8(name.replaceAll('+', ' '))))) : name
  }
  const all = (name: string): readonly Element[] => list.children.filter((child) => child.name === name)
  const objects = all('Contents').map((child) => ({
    key: nameIn(child, 'Key'),
    sizeBytes: Number(textOf(child, 'Size')),
    modified: textOf(child, 'LastModified'),
  }))
  const folders = all('CommonPrefixes').map((child) => nameIn(child, 'Prefix'))
  if (textOf(list, 'IsTruncated') !== 'true') return ok({ files: objects, folders, next: undefined })
  const next = textOf(list, 'NextContinuationToken')
  // Reject a truncated listing without a continuation token: a caller that took it as complete would delete data that
  // it needs.
  if (next === '')
    return err(failure('protocol-error', 'the S3 server truncated its listing without a continuation token'))
  return ok({ files: objects, folders, next })
}
