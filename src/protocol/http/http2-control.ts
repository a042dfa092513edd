/**
 * Connection-level HTTP/2: SETTINGS, PING, and the two-phase graceful GOAWAY that loses no in-flight request.
 * Source: RFC 9113 sections 6.5, 6.7 and 6.8.
 */
import { equalBytes, utf8 } from '../../platform/base/index.ts'
import { ConnectionError, DEFAULT_WINDOW_BYTES, ERROR, FLAG, FRAME } from './http2-constants.ts'
import { MAX_31_BIT, MAX_FRAME_BYTES, PREFACE, SETTING } from './http2-constants.ts'
import type { FloodGuard } from './http2-floods.ts'
import { u32 } from './http2-frames.ts'
import type { Http2Sender } from './http2-sender.ts'
import type { Stream } from './http2-stream.ts'

export type Role = 'client' | 'server'

export type Http2Limits = {
  readonly maxConcurrentStreams: number
  readonly maxHeaderListBytes: number
  readonly streamWindowBytes: number
  readonly connectionWindowBytes: number
  readonly maxOutputBytes: number
}

/** The initial size of HPACK's table, which this side never changes. */
export const TABLE_BYTES = 4096
/**
 * The concurrent stream limit that a client assumes until the server's SETTINGS arrive. RFC 9113 section 6.5.2
 * recommends at least this many.
 */
const ASSUMED_MAX_STREAMS = 100
/** Payloads of outgoing PINGs: a liveness check, and the PING between the two GOAWAYs of a graceful shutdown. */
const PING_ALIVE = 1
const PING_DRAIN = 2
/**
 * grpc-go sends this PING after each response, unless one is unanswered, to estimate the bandwidth-delay product. That
 * doubles the server's reads and writes for small calls. So the ACK waits until `BDP_SAMPLE_BYTES` were sent since the
 * last one: less would not grow the client's window, and bulk transfers are measured as before.
 */
const BDP_PING: Uint8Array = Uint8Array.of(2, 4, 16, 16, 9, 14, 7, 7)
const BDP_SAMPLE_BYTES = 48 * 1024

export class Http2Control {
  settingsSeen = false
  settingsAcknowledged = false
  peerHasUnaryFrames = false
  peerMaxStreams: number = ASSUMED_MAX_STREAMS
  draining: 'no' | 'announced' | 'final' = 'no'
  /** The highest stream id accepted from the peer, which GOAWAY reports as the last stream id. */
  lastAccepted = 0
  private pingsOut = 0
  private owesBdpAck = false
  private bytesSinceBdpAck = 0
  private readonly role: Role
  private readonly sender: Http2Sender
  private readonly guard: FloodGuard
  private readonly streams: ReadonlyMap<number, Stream>
  private readonly onAlive: () => void

  constructor(
    role: Role,
    sender: Http2Sender,
    guard: FloodGuard,
    streams: ReadonlyMap<number, Stream>,
    onAlive: () => void,
  ) {
    this.role = role
    this.sender = sender
    this.guard = guard
    this.streams = streams
    this.onAlive = onAlive
  }

  sendPreface(limits: Http2Limits): void {
    const { output } = this.sender
    if (this.role === 'client') output.raw(PREFACE)
    const settings: [number, number][] = [
      this.role === 'server' ? [SETTING.maxConcurrentStreams, limits.maxConcurrentStreams] : [SETTING.enablePush, 0],
      [SETTING.initialWindowSize, limits.streamWindowBytes],
      [SETTING.maxHeaderListSize, limits.maxHeaderListBytes],
    ]
    if (this.role === 'server') settings.push([SETTING.unaryFrames, 1])
    output.frameHeader(settings.length * 6, FRAME.settings, 0, 0)
    for (const [id, value] of settings) {
      output.u8(id >> 8)
      output.u8(id)
      output.u32(value)
    }
    this.sender.windowUpdate(0, limits.connectionWindowBytes - DEFAULT_WINDOW_BYTES)
  }

  onSettings(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id !== 0) throw new ConnectionError(ERROR.protocol, 'SETTINGS on a stream')
    if ((flags & FLAG.ack) !== 0) {
      if (end !== start) throw new ConnectionError(ERROR.frameSize, 'an acknowledgement of SETTINGS is not empty')
      if (this.settingsAcknowledged) this.guard.frame()
      this.settingsAcknowledged = true
      return
    }
    if ((end - start) % 6 !== 0) throw new ConnectionError(ERROR.frameSize, 'SETTINGS is no multiple of 6 bytes')
    // Each setting may change every stream's window, so flood protection charges by settings times streams.
    if (this.settingsSeen) this.guard.frame(1 + ((end - start) / 6) * (1 + this.streams.size / 8))
    this.settingsSeen = true
    // Send the ACK first, so that it precedes any frame that relies on the new settings.
    this.sender.output.frameHeader(0, FRAME.settings, FLAG.ack, 0)
    for (let at = start; at < end; at += 6)
      this.setting(((bytes[at] as number) << 8) | (bytes[at + 1] as number), u32(bytes, at + 2))
  }

  private setting(id: number, value: number): void {
    switch (id) {
      case SETTING.headerTableSize:
        if (value < TABLE_BYTES) this.sender.tableLowered()
        return
      case SETTING.enablePush:
        if (value > 1 || (value === 1 && this.role === 'client'))
          throw new ConnectionError(ERROR.protocol, `ENABLE_PUSH is ${value}`)
        return
      case SETTING.initialWindowSize:
        if (value > MAX_31_BIT) throw new ConnectionError(ERROR.flowControl, `the initial window is ${value}`)
        return this.sender.setInitialWindow(value, this.streams.values())
      case SETTING.maxFrameSize:
        if (value < MAX_FRAME_BYTES || value > 0xff_ffff)
          throw new ConnectionError(ERROR.protocol, `the frame size is ${value}`)
        this.sender.peerMaxFrameBytes = value
        return
      case SETTING.maxConcurrentStreams:
        this.peerMaxStreams = value
        return
      case SETTING.unaryFrames:
        this.peerHasUnaryFrames = value === 1 && this.role === 'client'
        return
      default:
        return
    }
  }

  onPing(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id !== 0) throw new ConnectionError(ERROR.protocol, 'PING on a stream')
    if (end - start !== 8) throw new ConnectionError(ERROR.frameSize, 'PING has 8 bytes')
    if ((flags & FLAG.ack) !== 0) return this.onPong(u32(bytes, start), u32(bytes, start + 4))
    this.guard.frame()
    const payload = bytes.subarray(start, end)
    this.payBdpAck()
    if (this.role === 'server' && equalBytes(payload, BDP_PING)) this.owesBdpAck = true
    else this.sendAck(payload)
  }

  /** Returns the next output, with a delayed ACK if it is due. */
  takeOutput(): Uint8Array | undefined {
    if (this.owesBdpAck && this.bytesSinceBdpAck + this.sender.output.sizeBytes >= BDP_SAMPLE_BYTES) this.payBdpAck()
    const output = this.sender.take()
    this.bytesSinceBdpAck += output?.length ?? 0
    return output
  }

  private payBdpAck(): void {
    if (!this.owesBdpAck) return
    this.owesBdpAck = false
    this.bytesSinceBdpAck = 0
    this.sendAck(BDP_PING)
  }

  private sendAck(payload: Uint8Array): void {
    this.sender.output.frameHeader(8, FRAME.ping, FLAG.ack, 0)
    this.sender.output.raw(payload)
  }

  private onPong(high: number, low: number): void {
    if (high !== 0 || this.pingsOut === 0) return this.guard.frame()
    this.pingsOut--
    if (low === PING_ALIVE) return this.onAlive()
    if (low !== PING_DRAIN || this.draining !== 'announced') return
    this.draining = 'final'
    this.sendGoaway(this.lastAccepted, ERROR.none, '')
  }

  ping(): void {
    this.sendPing(PING_ALIVE)
  }

  /**
   * Graceful shutdown. The first GOAWAY stops new streams. The ACK of the following PING arrives after all in-flight
   * requests, and the second GOAWAY then names the last of them.
   */
  drain(): void {
    if (this.draining !== 'no') return
    this.draining = 'announced'
    this.sendGoaway(MAX_31_BIT, ERROR.none, '')
    this.sendPing(PING_DRAIN)
  }

  private sendPing(data: number): void {
    // An idle connection is pinged, so the delayed ACK cannot wait for ever.
    this.payBdpAck()
    this.pingsOut++
    this.sender.output.frameHeader(8, FRAME.ping, 0, 0)
    this.sender.output.u32(0)
    this.sender.output.u32(data)
  }

  sendGoaway(last: number, code: number, message: string): void {
    const debug = utf8(message)
    const { output } = this.sender
    output.frameHeader(8 + debug.length, FRAME.goaway, 0, 0)
    output.u32(last)
    output.u32(code)
    output.raw(debug)
  }
}
