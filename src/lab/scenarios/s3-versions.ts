/**
 * Checks object versions that are never removed: once acknowledged, each stays readable by id with the same bytes,
 * despite later writes, deletes and versioning changes. A key's version ids sort in acknowledgement order, newest
 * first.
 */
import { equalBytes } from '../../platform/base/index.ts'
import { readXml } from '../../objects/s3/index.ts'
import type { SendS3 } from './s3-retries.ts'
import type { SimS3Response, SimS3Request } from './s3-client.ts'

export interface KeptVersions {
  readonly count: number
  readonly problems: readonly string[]
  /** Sends an S3 request and records the object version that it created, if any. */
  send(request: SimS3Request, ask: SendS3): Promise<SimS3Response>
  /** Reads one recorded object version, selected by the random `fraction`, and verifies its bytes. */
  look(fraction: number, ask: SendS3): Promise<void>
  lookAtAll(ask: SendS3): Promise<void>
}

type NotedVersion = { readonly path: string; readonly id: string; readonly body: Uint8Array }

export function createVersions(): KeptVersions {
  const versions: NotedVersion[] = []
  const problems: string[] = []
  /** The latest acknowledged version id of each object key. Newer version ids sort lower. */
  const newest = new Map<string, string>()

  const read = async ({ path, id, body }: NotedVersion, ask: SendS3): Promise<void> => {
    const answer = await ask({ method: 'GET', path: `${path}?versionId=${id}` })
    const isThere = answer.status === 200 && equalBytes(answer.body, body)
    // A 403 is inconclusive: a server with clock skew rejects the signature.
    if (isThere || answer.status === 403) return
    problems.push(`version: ${path} had the version ${id}, which now answers ${answer.status} or has other bytes`)
  }

  return {
    get count() {
      return versions.length
    },
    problems,
    async send(request, ask) {
      const { method, path, body } = request
      const before = newest.get(path)
      const answer = await ask(request)
      const id = answer.fields.get('x-amz-version-id')
      if (method !== 'PUT' || body === undefined || answer.status !== 200 || id === undefined) return answer
      if (before !== undefined && id >= before)
        problems.push(`order: ${path} got the version ${id} after the answer to ${before}, which sorts before it`)
      if (id < (newest.get(path) ?? 'g')) newest.set(path, id)
      versions.push({ path, id, body })
      return answer
    },
    async look(fraction, ask) {
      const one = versions[Math.floor(fraction * versions.length)]
      if (one !== undefined) await read(one, ask)
    },
    async lookAtAll(ask) {
      for (const one of versions) await read(one, ask)
    },
  }
}

export const setVersioning = (isOn: boolean): SimS3Request => ({
  method: 'PUT',
  path: '?versioning',
  body: new TextEncoder().encode(
    `<VersioningConfiguration><Status>${isOn ? 'Enabled' : 'Suspended'}</Status></VersioningConfiguration>`,
  ),
})

/** An entry of ListObjectVersions. A delete marker has no ETag. */
export type Listed = {
  readonly path: string
  readonly id: string
  readonly etag: string | undefined
  readonly isLatest: boolean
  readonly modified: string
  readonly sizeBytes: number
}

/** Page size for ListObjectVersions: small, so that an object's versions often span two pages. */
const PAGE = 4

/** Lists all object versions under a prefix. Resolves with undefined if a request is rejected. */
export async function listVersions(
  prefix: string,
  ask: SendS3,
  most: number = PAGE,
): Promise<readonly Listed[] | undefined> {
  const found: Listed[] = []
  for (let markers = ''; ;) {
    const path = `?versions&max-keys=${most}&prefix=${encodeURIComponent(prefix)}${markers}`
    const { status, body } = await ask({ method: 'GET', path })
    const xml = readXml(body)
    if (status !== 200 || !xml.ok) return undefined
    const { children } = xml.value
    const textIn = (elements: typeof children, wanted: string): string =>
      elements.find(({ name }) => name === wanted)?.text.trim() ?? ''
    for (const { name, children: own } of children)
      if (name === 'Version' || name === 'DeleteMarker')
        found.push({
          path: textIn(own, 'Key'),
          id: textIn(own, 'VersionId'),
          etag: name === 'Version' ? textIn(own, 'ETag') : undefined,
          isLatest: textIn(own, 'IsLatest') === 'true',
          modified: textIn(own, 'LastModified'),
          sizeBytes: Number(textIn(own, 'Size')),
        })
    if (textIn(children, 'IsTruncated') !== 'true') return found
    const [key, id] = [textIn(children, 'NextKeyMarker'), textIn(children, 'NextVersionIdMarker')]
    markers = `&key-marker=${encodeURIComponent(key)}&version-id-marker=${id}`
  }
}

/** Formats versions for a problem message. */
export const shown = (versions: readonly { readonly id: string; readonly etag: string | undefined }[]): string =>
  `[${versions.map(({ id, etag }) => `${id}${etag === undefined ? ' (marker)' : ''}`).join(', ')}]`
