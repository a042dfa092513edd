/** Writes JSON gateway responses. A stream is sent as newline-delimited JSON. */
import { concatBytes, EMPTY, utf8, type Result } from '../../platform/base/index.ts'
import { GRPC_STATUS, httpReason, httpStatusOf, type GrpcStatus } from '../../protocol/http/index.ts'
import { jsonString } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { CallOutput } from './open-call.ts'
import type { GatewayRoute, HttpOutput } from './types.ts'

const JSON_TYPE = 'application/json'
const LINE_END = utf8('\n')
/** Larger JSON responses are written in chunks of this size, one per event loop turn. */
const PART_CHARACTERS = 262_144

export interface GatewayResponse extends CallOutput {
  /** True once the response is complete or the request was cancelled. */
  isFinished: boolean
  fail(status: GrpcStatus): void
  /** Continues a large response after backpressure. Returns false if none was waiting. */
  writeMore(): boolean
}

export function createGatewayResponse(
  world: Pick<World, 'endOfTurn'>,
  route: GatewayRoute,
  out: HttpOutput,
): GatewayResponse {
  let hasBegun = false
  let next: (() => void) | undefined
  /** The buffered response of a unary call whose handler is implemented as a stream. */
  let only: readonly Uint8Array[] | undefined
  /** Converts a unary response that is written in slices. */
  let sliced: ReturnType<GatewayRoute['toJson']> | undefined

  const reply = (status: number, json: string): void => {
    response.isFinished = true
    out.reply({ status, contentType: JSON_TYPE, body: utf8(json) })
  }
  const begin = (status: number): void => {
    if (!hasBegun) out.begin({ status, contentType: JSON_TYPE })
    hasBegun = true
  }
  const end = (): void => {
    response.isFinished = true
    out.end()
  }
  /** Writes a large JSON response in chunks, as fast as the client reads it. */
  const writeOn = (json: ReturnType<GatewayRoute['toJson']>, part: string): void => {
    const proceed = (): void => {
      next = undefined
      if (response.isFinished) return
      const following = json.next(PART_CHARACTERS)
      if (following.ok && following.value !== undefined) writeOn(json, following.value)
      else end()
    }
    if (out.write(utf8(part))) world.endOfTurn(proceed)
    else next = proceed
  }
  const endStream = ({ code, message }: GrpcStatus): void => {
    const http = httpStatusOf(code)
    begin(http)
    if (code !== GRPC_STATUS.ok) {
      const reason = `"message":${jsonString(message)},"http_status":"${httpReason(http)}"`
      out.write(utf8(`{"error":{"grpc_code":${code},"http_code":${http},${reason}}}`))
    }
    end()
  }

  /** The HTTP status is already sent, so a failure can only break the connection. */
  const endSliced = (rest: Result<string | undefined> | undefined): void => {
    if (response.isFinished) return undefined
    response.isFinished = true
    if (rest?.ok !== true) return out.abort()
    out.write(utf8(rest.value ?? ''))
    return out.end()
  }

  const response: GatewayResponse = {
    isFinished: false,
    fail({ code, message }) {
      const text = jsonString(message)
      reply(httpStatusOf(code), `{"error":${text},"message":${text},"code":${code}}`)
    },
    writeMore() {
      const proceed = next
      proceed?.()
      return proceed !== undefined
    },
    respond(_id, parts) {
      const json = route.toJson(concatBytes(parts))
      const first = json.next(PART_CHARACTERS)
      const second = first.ok ? json.next(PART_CHARACTERS) : first
      if (!first.ok || !second.ok)
        return response.fail({ code: GRPC_STATUS.internal, message: 'the response cannot be encoded as JSON' })
      if (second.value === undefined) return reply(200, first.value ?? '')
      begin(200)
      out.write(utf8(first.value ?? ''))
      return writeOn(json, second.value)
    },
    beginMessage() {
      sliced = route.toJson(EMPTY)
      begin(200)
    },
    writeMessage(_id, parts) {
      const json = sliced?.append(concatBytes(parts))
      if (response.isFinished) return true
      if (json?.ok === true) return out.write(utf8(json.value))
      endSliced(undefined)
      return true
    },
    finish(_id, status) {
      if (sliced !== undefined) endSliced(status.code === GRPC_STATUS.ok ? sliced.next(PART_CHARACTERS) : undefined)
      else if (route.isServerStreaming) endStream(status)
      else if (status.code === GRPC_STATUS.ok && only !== undefined) response.respond(0, only)
      else response.fail(status)
    },
    sendParts(_id, parts) {
      if (!route.isServerStreaming) {
        only = parts
        return true
      }
      const json = route.toJson(concatBytes(parts)).next(Number.POSITIVE_INFINITY)
      if (!json.ok) return true
      begin(200)
      return out.write(concatBytes([utf8(`{"result":${json.value}}`), LINE_END]))
    },
    pause: () => out.pause(),
    resume: () => out.resume(),
  }
  return response
}
