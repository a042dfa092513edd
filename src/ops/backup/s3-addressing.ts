/**
 * Chooses where requests name the bucket: in the path, or in the host (virtual-hosted style). Some providers accept only
 * the one, and servers without wildcard DNS only the other. Source: AWS, "Virtual hosting of general purpose buckets".
 */
import { percentEncoded, readListPage } from '../../objects/s3/index.ts'
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Deadline } from './deadlines.ts'
import { errorFor, isRetryable, type S3Response } from './s3-errors.ts'
import type { S3Bucket, SendRetrying } from './s3-requests.ts'

/** An object's path is `root`, a slash and its key. */
export type BucketAddress = { readonly host: string; readonly root: string }

export interface AddressFinder {
  find(deadline: Deadline): Promise<BucketAddress>
  /** Ends the probes once a request has succeeded: a key may be allowed to list only parts of the prefix. */
  confirm(address: BucketAddress): void
}

const fixedAt = (address: BucketAddress): AddressFinder => ({ find: async () => address, confirm: () => {} })

const HOST_NAME = /^[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?$/
const IP_ADDRESS = /^(?:\[.*\]|[\d.]+)(?::\d+)?$/

/** Whether a bucket's name can precede the endpoint's host. */
export const fitsInHost = (bucket: string, host: string): boolean => HOST_NAME.test(bucket) && !IP_ADDRESS.test(host)

export function listPath({ root }: BucketAddress, query: Readonly<Record<string, string | undefined>>): string {
  const parameters = Object.entries({ ...query, 'encoding-type': 'url', 'list-type': '2' })
    .flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${percentEncoded(utf8(value))}`]))
    .toSorted()
  return `${root || '/'}?${parameters.join('&')}`
}

/**
 * Finds the bucket's address. Unless the style is given, it tries path style first, as
 * earlier releases did. Only a listing proves a style: with the wrong one, a server would take the start of a key for a
 * bucket, or the reverse, and store the object elsewhere.
 */
export function addressFinder(config: S3Bucket, send: SendRetrying): AddressFinder {
  const { host, bucket, prefix, addressing } = config
  const inPath: BucketAddress = { host, root: `/${percentEncoded(utf8(bucket))}` }
  const isInEndpoint = host.startsWith(`${bucket}.`)
  const inHost: BucketAddress = { host: isInEndpoint ? host : `${bucket}.${host}`, root: '' }
  if (addressing === 'virtual') return fixedAt(inHost)
  // A host without a domain, such as a container's, has no subdomains.
  if (addressing === 'path' || !fitsInHost(bucket, host) || !host.includes('.')) return fixedAt(inPath)

  const list = async (address: BucketAddress, deadline: Deadline): Promise<S3Response> => {
    const path = listPath(address, { prefix, 'max-keys': '1' })
    const response = await send({ method: 'GET', host: address.host, path }, deadline)
    if (isRetryable(response)) throw errorFor(config, response)
    return response
  }
  const isListing = ({ status, body }: S3Response): boolean => status === 200 && readListPage(body).ok
  const probe = async (deadline: Deadline): Promise<BucketAddress | undefined> => {
    if (isListing(await list(inPath, deadline))) return inPath
    const response = await list(inHost, deadline).catch((error: unknown) => {
      // The name may not resolve, or be missing from the certificate.
      if (error instanceof SkeinError && error.code === 'unreachable' && error.retryable) return undefined
      throw error
    })
    if (response !== undefined && isListing(response)) return inHost
    if (response !== undefined && isInEndpoint) throw errorFor(config, response)
    return undefined
  }
  let chosen: Promise<BucketAddress | undefined> | undefined
  const find: AddressFinder['find'] = async (deadline) => {
    const probing = (chosen ??= probe(deadline))
    let address: BucketAddress | undefined
    try {
      address = await probing
    } finally {
      if (address === undefined && chosen === probing) chosen = undefined
    }
    // If neither style lists the bucket, the caller's own request gets the error that explains why.
    return address ?? inPath
  }
  return { find, confirm: (address) => void (chosen ??= Promise.resolve(address)) }
}
