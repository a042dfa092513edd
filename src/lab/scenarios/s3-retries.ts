/** Sends S3 requests for the scenario's bucket: once, or with retries across servers. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Signer } from '../../objects/s3/index.ts'
import type { Stage } from '../run-case.ts'
import { sendS3Request, type SimS3Response, type SimS3Request } from './s3-client.ts'
import type { OperationContext } from './scenario-template.ts'

export const BUCKET = 'photos'
const RETRY_MS = 100
const MAX_ATTEMPTS = 50

/** The requesting client. `id` identifies it and its current operation. */
export type Requester = Pick<OperationContext, 'id' | 'integer' | 'sleep'>

export type S3Context = {
  readonly stage: Pick<Stage, 'cluster' | 'simulation'>
  signer: Signer
}

export type SendS3 = (request: SimS3Request) => Promise<SimS3Response>

export const nameOf = ({ id }: Pick<Requester, 'id'>): string => id.slice(0, id.lastIndexOf('-'))

/** Sends an S3 request once, without retries. `request.path` is relative to the bucket. */
export async function sendOnce(
  { stage, signer }: S3Context,
  asker: Requester,
  attempt: number,
  request: SimS3Request,
): Promise<SimS3Response> {
  const { endpoints } = stage.cluster
  const address = endpoints[(asker.integer(1, endpoints.length) + attempt) % endpoints.length] ?? ''
  const { world } = stage.simulation.process(nameOf(asker))
  return sendS3Request(world, address, signer, { ...request, path: `/${BUCKET}/${request.path}` })
}

/**
 * Sends an S3 request, retrying across servers with one invocation id, as the AWS SDKs do. A 403 is not final if an
 * earlier attempt may have taken effect, since the rejecting server never looked at the object.
 */
export async function sendWithRetries(
  asking: S3Context,
  asker: Requester,
  request: SimS3Request,
): Promise<SimS3Response> {
  const fields = { 'amz-sdk-invocation-id': `${asker.id} ${request.method}`, ...request.fields }
  let mayHaveEffect = false
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    try {
      const answer = await sendOnce(asking, asker, attempt, { ...request, fields })
      if (answer.status !== 403 || !mayHaveEffect) return answer
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      mayHaveEffect ||= error.code === 'outcome-unknown' && request.method !== 'GET' && request.method !== 'HEAD'
    }
    await asker.sleep(RETRY_MS)
  }
  throw new SkeinError(
    failure('outcome-unknown', `no server has answered ${request.method} ${request.path} in ${MAX_ATTEMPTS} attempts`),
  )
}
