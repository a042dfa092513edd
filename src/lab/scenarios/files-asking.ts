/** Sends S3 requests for the scenario's bucket: once, or with retries across servers. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Signer } from '../../objects/s3/index.ts'
import type { Stage } from '../run-case.ts'
import { askFiles, type FilesAnswer, type FilesRequest } from './files-client.ts'
import type { Turn } from './sketch.ts'

export const BUCKET = 'photos'
const RETRY_MS = 100
const MOST_ATTEMPTS = 50

/** The requesting client. `id` identifies it and its current operation. */
export type Asker = Pick<Turn, 'id' | 'integer' | 'sleep'>

export type Asking = {
  readonly stage: Pick<Stage, 'cluster' | 'simulation'>
  signer: Signer
}

export type Ask = (request: FilesRequest) => Promise<FilesAnswer>

export const nameOf = ({ id }: Pick<Asker, 'id'>): string => id.slice(0, id.lastIndexOf('-'))

/** Sends one attempt. `request.path` is relative to the bucket. */
export async function askOnce(
  { stage, signer }: Asking,
  asker: Asker,
  attempt: number,
  request: FilesRequest,
): Promise<FilesAnswer> {
  const { endpoints } = stage.cluster
  const address = endpoints[(asker.integer(1, endpoints.length) + attempt) % endpoints.length] ?? ''
  const { world } = stage.simulation.process(nameOf(asker))
  return askFiles(world, address, signer, { ...request, path: `/${BUCKET}/${request.path}` })
}

/**
 * Retries across servers with one invocation id, as the AWS SDKs do. A 403 is not final if an earlier attempt may have
 * taken effect, since that server never looked at the object.
 */
export async function askSurely(asking: Asking, asker: Asker, request: FilesRequest): Promise<FilesAnswer> {
  const fields = { 'amz-sdk-invocation-id': `${asker.id} ${request.method}`, ...request.fields }
  let mayHaveEffect = false
  for (let attempt = 0; attempt < MOST_ATTEMPTS; attempt++) {
    try {
      const answer = await askOnce(asking, asker, attempt, { ...request, fields })
      if (answer.status !== 403 || !mayHaveEffect) return answer
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      mayHaveEffect ||= error.code === 'outcome-unknown' && request.method !== 'GET' && request.method !== 'HEAD'
    }
    await asker.sleep(RETRY_MS)
  }
  throw new SkeinError(failure('outcome-unknown', 'no server has answered'))
}
