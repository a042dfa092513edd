/**
 * Serves clients with a missing or rejected TLS certificate: their calls get the reason instead of a bare disconnect.
 * Health probes are answered normally, since kubelet and load balancers have no certificate.
 */
import { utf8, PHRASE } from '../../platform/base/index.ts'
import { GRPC_STATUS, type GrpcStatus, type HttpReply } from '../../protocol/http/index.ts'
import { replyAfterBody } from './http-router.ts'
import type { LogRejection } from './rejection-log.ts'
import type { ObjectService, Services } from './types.ts'

export type UntrustedClients = {
  /**
   * Returns the services for a client with a rejected certificate. `problem` is the reason, and completes the sentence
   * "the client …".
   */
  servicesFor(client: string, problem: string): Services
}

function forbiddenReply(reason: string): HttpReply {
  return { status: 403, contentType: 'text/plain; charset=utf-8', body: utf8(`refused: ${reason}\n`) }
}

/** S3 clients display only errors in S3's XML format. */
function s3ForbiddenReply(reason: string): HttpReply {
  const text = reason.replace(/[^ !#-%'-;=?-~]/gu, (sign) => (sign < ' ' ? '?' : `&#${sign.codePointAt(0)};`))
  const error = `<Error><Code>AccessDenied</Code><Message>refused: ${text}</Message></Error>`
  const body = utf8(`<?xml version="1.0" encoding="UTF-8"?>\n${error}\n`)
  return { status: 403, contentType: 'application/xml', body }
}

export function createUntrustedClients(services: Services, logRejection: LogRejection): UntrustedClients {
  return {
    servicesFor(client, problem) {
      const reason = `${PHRASE.untrustedClient} ${problem}`
      const status: GrpcStatus = {
        code: GRPC_STATUS.unauthenticated,
        message: `skein: refused: ${reason}`,
        metadata: new Map([['skein-code', 'certificate-refused']]),
      }
      const refuseS3: ObjectService['open'] = (_request, out) => {
        logRejection(client, reason)
        return replyAfterBody(out, s3ForbiddenReply(reason))
      }
      const { objects } = services
      return {
        ...services,
        console: undefined,
        inner: undefined,
        refusal() {
          logRejection(client, reason)
          return status
        },
        ...(objects !== undefined && {
          objects: {
            isFor: objects.isFor,
            open: refuseS3,
            // An anonymous read is left to `http`, which refuses it.
            ...(objects.unsigned && { unsigned: { ...objects.unsigned, open: refuseS3, read: () => undefined } }),
          },
        }),
        http(method, path, query) {
          if (services.isProbe?.(path) === true) return services.http(method, path, query)
          logRejection(client, reason)
          return forbiddenReply(reason)
        },
      }
    },
  }
}
