/**
 * Passively decodes the gRPC calls on one connection, with a shadow server and a shadow client. The shadow client
 * repeats the calls so that stream ids match. Their output is discarded.
 */
import { createGrpcClient, createGrpcServer, GRPC_STATUS, type GrpcLimits } from '../../protocol/http/index.ts'
import { nameOf, type MessageLabel, describeResponse, describeRequest } from './labels.ts'

/** gRPC limits high enough that the passive decoders accept everything that the real client and server did. */
const LIMITS: GrpcLimits = {
  maxMessageBytes: 2 ** 30,
  maxConcurrentCalls: 100_000,
  maxHeaderListBytes: 2 ** 20,
  callWindowBytes: 2 ** 30,
  connectionWindowBytes: 2 ** 30,
  maxOutputBytes: 2 ** 30,
}

/**
 * A passive gRPC decoder for one connection. Each function consumes one side's bytes and returns labels for the
 * messages they complete.
 */
export type CallTap = {
  readonly fromClient: (bytes: Uint8Array) => readonly MessageLabel[]
  readonly fromServer: (bytes: Uint8Array) => readonly MessageLabel[]
}

export function createCallTap(): CallTap {
  let labels: MessageLabel[] = []
  const paths = new Map<number, string>()
  const addLabel = (text: string): void => void labels.push({ topic: 'call', text })

  const client = createGrpcClient(LIMITS, {
    onMessage: (id, message) => addLabel(describeResponse(paths.get(id) ?? '', message)),
    onEnd(id, { code, message }) {
      if (code !== GRPC_STATUS.ok) addLabel(`${nameOf(paths.get(id) ?? '')} refused: ${message}`)
      paths.delete(id)
      server.finish(id, { code, message })
    },
    onWritable() {},
    onClosing() {},
  })
  const server = createGrpcServer(LIMITS, {
    onCall({ id, path, metadata, timeoutMs }) {
      paths.set(id, path)
      client.open(path, metadata, timeoutMs)
    },
    onMessage(id, message) {
      addLabel(describeRequest(paths.get(id) ?? '', message))
      client.sendMessage(id, message)
    },
    onHalfClose: (id) => client.halfClose(id),
    onCancel(id) {
      if (paths.delete(id)) client.cancel(id)
    },
    onWritable() {},
    onHttp() {},
  })
  const through =
    (machine: typeof client | typeof server) =>
    (bytes: Uint8Array): readonly MessageLabel[] => {
      if (machine.failed !== undefined) return []
      machine.receive(bytes, 0)
      for (const one of [client, server]) while (one.takeOutput() !== undefined) continue
      const decoded = labels
      labels = []
      return decoded
    }
  return { fromClient: through(server), fromServer: through(client) }
}
