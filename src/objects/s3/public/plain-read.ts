/** The reads that a bucket policy allows: the current version of an object, with its stored headers. */
import type { Operation } from '../context.ts'
import { getObject } from '../objects.ts'
import { ANONYMOUS_ACCESS_KEY, type S3Request } from '../request.ts'

/** Parameters that ask for a version, a header override, or a subresource of an object. */
const PRIVILEGED =
  /^(?:versionId|response-.*|acl|attributes|legal-hold|policy|retention|tagging|torrent|uploadId|uploads|versions)$/i

/** Other parameters are ignored, such as the `?v=2` with which a page bypasses caches. */
export const isPlainRead = ({ parameters }: S3Request): boolean =>
  !Array.from(parameters.keys()).some((name) => PRIVILEGED.test(name))

/** GetObject and HeadObject with a signature. A policy for everybody includes users without a grant on the bucket. */
export const getGrantedOrPublicObject: Operation = (context, req, reply) =>
  getObject(context, req, (response) => {
    if (response.ok || response.error.code !== 'AccessDenied' || !isPlainRead(req)) return reply(response)
    return getObject(context, { ...req, accessKey: ANONYMOUS_ACCESS_KEY, user: undefined }, (asAnyone) =>
      reply(!asAnyone.ok && ['AccessDenied', 'NoSuchKey'].includes(asAnyone.error.code) ? response : asAnyone),
    )
  })
