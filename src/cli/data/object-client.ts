/**
 * How `skein bucket` reaches objects. That is `client.bucket` once every server has its RPCs. Before that, the command
 * signs S3 requests with a temporary access key, which works with servers of any release.
 */
import type { Bucket, Client, ObjectList, ObjectSummary } from '../../client/index.ts'
import { percentEncoded, presignedPath, readListPage, type ListPage, type Signer } from '../../objects/s3/index.ts'
import { anyStatus } from '../../ops/restore/index.ts'
import { LEVELS, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { CommandSession } from '../client-session.ts'

export type ObjectClient = {
  bucket(name: string): Pick<Bucket, 'put' | 'get' | 'delete' | 'list'>
  readonly buckets: Pick<Client['buckets'], 'listObjects'> & Partial<Pick<Client['buckets'], 'deleteObjects'>>
}

/** As much clock skew as servers allow any other signed request. */
const VALID_SECONDS = 900

export async function withObjectClient(
  client: Client,
  { world, endpoints }: CommandSession,
  use: (objects: ObjectClient) => Promise<number>,
): Promise<number> {
  const { level = 0 } = await anyStatus({ world, client, addresses: endpoints.addresses })
  // The last feature level of 0.6.0.
  if (level >= LEVELS.flowControl) return use(client)
  const signer = await client.accessKeys.create()
  try {
    return await use(signingClient(client, signer))
  } finally {
    await client.accessKeys.revoke(signer.id)
  }
}

function signingClient(client: Client, signer: Signer): ObjectClient {
  const signed = (name: string): ReturnType<Bucket['signedBy']> =>
    client.bucket(name).signedBy(({ bucket, key, ...request }) => {
      const path = `/${percentEncoded(utf8(key === '' ? bucket : `${bucket}/${key}`), true)}`
      return presignedPath({ ...request, path, seconds: VALID_SECONDS }, signer, Date.now())
    })
  const readPage = async (name: string, query: Readonly<Record<string, string>>, token: string): Promise<ListPage> => {
    const continuation = token === '' ? {} : { 'continuation-token': token }
    const xml = await signed(name).list({ 'list-type': '2', 'encoding-type': 'url', ...query, ...continuation })
    const page = readListPage(utf8(xml))
    if (!page.ok) throw new SkeinError(page.error)
    return page.value
  }
  return {
    bucket: (name) => ({
      ...signed(name),
      async *list({ prefix = '', limit = Infinity } = {}) {
        let left = limit
        for (let token: string | undefined = ''; token !== undefined && left > 0;) {
          const page: ListPage = await readPage(name, { prefix }, token)
          yield* objectsIn(page).slice(0, left)
          left -= page.files.length
          token = page.next
        }
      },
    }),
    buckets: {
      async listObjects(name, { prefix = '', after = '' } = {}): Promise<ObjectList> {
        const page = await readPage(name, { prefix, delimiter: '/' }, after)
        const entries = [...page.folders.map((key) => ({ key })), ...objectsIn(page)]
        return { entries, ...(page.next !== undefined && { next: page.next }) }
      },
    },
  }
}

const objectsIn = ({ files }: ListPage): readonly ObjectSummary[] =>
  files.map(({ key, sizeBytes, modified }) => ({ key, sizeBytes, modifiedMs: Date.parse(modified) }))
