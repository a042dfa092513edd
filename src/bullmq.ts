/** The `skein/bullmq` entry point: a back end for BullMQ 6. It loads the client only. */
import type { QueueBaseOptions } from 'bullmq'
import { createMergeCheck, isSkeinConnection, openBackend, poolClients } from './client/bullmq/index.ts'
import type { BackendRole, SkeinBackend, SkeinConnection } from './client/bullmq/index.ts'
import { connect } from './connect.ts'
import { applicationMs, requireBullmq, runProcessorsAsJobs, warn } from './platform/world/node/index.ts'

export type { SkeinBackend, SkeinConnection }

const HOST = { applicationMs, loadBullmq: requireBullmq, borrow: poolClients(connect) } as const

/**
 * Makes BullMQ keep its jobs in Skein. `connection` has the options of `Skein.connect`, or a `client`.
 *
 * ```ts
 * const { Queue, Worker } = withBackend(createSkeinBackend)
 * const queue = new Queue('mails', { connection: { endpoints: ['127.0.0.1:7701'] } })
 * ```
 */
export function createSkeinBackend(
  name: string,
  options: QueueBaseOptions<SkeinConnection>,
  role: BackendRole = {},
): SkeinBackend {
  if (role.withBlockingConnection === true) runProcessorsAsJobs()
  return openBackend(HOST, name, options, role)
}

/**
 * Binds `createSkeinBackend` to a connection, for libraries that pass none, or one to Redis. An object
 * whose own `connection` is one to Skein keeps that. It warns if queues of different Redis databases may become one.
 *
 * ```ts
 * setDefaultBackendFactory(createSkeinBackendFactory({ endpoints: ['127.0.0.1:7701'] }))
 * ```
 */
export function createSkeinBackendFactory(
  connection: SkeinConnection,
): (name: string, options: QueueBaseOptions<unknown>, role?: BackendRole) => SkeinBackend {
  const checkMerge = createMergeCheck((message) => warn('invalid-request', message))
  return (name, options, role) => {
    const own = options.connection
    if (!isSkeinConnection(own)) checkMerge(name, options)
    return createSkeinBackend(name, { ...options, connection: isSkeinConnection(own) ? own : connection }, role)
  }
}
