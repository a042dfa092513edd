/**
 * Listens with `node:net` and `node:tls`. The time for a TLS handshake is limited, and new connections use renewed
 * certificates.
 */
import fs from 'node:fs'
import net from 'node:net'
import tls from 'node:tls'
import { err, failure, ok } from '../../base/index.ts'
import type { Diagnostics, Listener, Network, TlsOptions } from '../index.ts'
import { formatAddress, parseAddress, socketPathOf } from '../index.ts'
import { adoptSocket } from './connection.ts'
import type { Credentials, Loaded } from './tls-credentials.ts'
import { listenFailure, tlsProblem } from './failures.ts'
import { keepOwner } from './file-owner.ts'
import { createOriginFinder } from './socket-origin.ts'
import type { OfferListener } from './thread-listeners.ts'
import { time } from './time.ts'
import type { Turns } from './turns.ts'

const TLS_HANDSHAKE_MS = 10_000
const BACKLOG = 1024
/** TCP keep-alive. HTTP/1.1 has no pings, so a watch would otherwise stay open forever after its client vanished. */
const SOCKETS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 } as const
/** How often the TLS certificate and key files are reloaded. */
const RENEWAL_MS = 1_000

function makeTlsServer(options: TlsOptions, loaded: Loaded, diagnostics: Diagnostics): tls.Server {
  const server = tls.createServer({
    ...loaded.options,
    ...SOCKETS,
    handshakeTimeout: TLS_HANDSHAKE_MS,
    requestCert: options.requestClientCert === true,
    // The connection's handler rejects a bad certificate with a reason. Node.js would just close the connection.
    rejectUnauthorized: false,
    // gRPC over TLS requires ALPN. A client that offers no protocol is accepted as well.
    ALPNProtocols: ['h2', 'http/1.1'],
  })
  server.on('tlsClientError', (error, socket) => {
    diagnostics.log('warn', 'tls-handshake-failed', {
      peer: socket.remoteAddress,
      reason: tlsProblem(error) ?? error.message,
    })
    socket.destroy()
  })
  return server
}

/** Periodically reloads the TLS files for new connections, until `stop`. */
function followFiles(
  server: tls.Server,
  first: Loaded,
  credentials: Credentials,
): { readonly current: () => Loaded; readonly stop: () => void } {
  let current = first
  const timer = time().setInterval(() => {
    credentials.load((loaded) => {
      if (loaded instanceof Error || loaded === current) return
      current = loaded
      server.setSecureContext(loaded.options)
    })
  }, RENEWAL_MS)
  timer.unref()
  return { current: () => current, stop: () => time().clearInterval(timer) }
}

/** Calls back when the server listens, or with the error that prevents it. */
function listenOn(server: net.Server, where: net.ListenOptions, settled: (error: Error | undefined) => void): void {
  const onError = (error: Error): void => settled(error)
  server.once('error', onError)
  // Workers of `node:cluster` would otherwise share the port, and clients would alternate between unrelated stores.
  server.listen({ ...where, backlog: BACKLOG, exclusive: true }, () => {
    server.off('error', onError)
    if (where.path === undefined) return settled(undefined)
    keepOwner(where.path)
    // Best effort: its directory is private too.
    return fs.chmod(where.path, 0o600, () => settled(undefined))
  })
}

export function createListen(
  turns: Turns,
  diagnostics: Diagnostics,
  credentialsOf: (options: TlsOptions) => Credentials,
  offer: OfferListener | undefined,
): Network['listen'] {
  const findOrigin = createOriginFinder()
  return (address, { tls: tlsOptions }, accept, done) => {
    if (turns.stopped) return
    const path = socketPathOf(address)
    const where = path === undefined ? parseAddress(address) : { path }
    if (where === undefined) {
      turns.later(done, err(failure('invalid-request', `"${address}" is not host:port`, { address })))
      return
    }

    const open = (server: net.Server, current: (() => Loaded) | undefined, end: () => void): void => {
      let withdraw: (() => void) | undefined
      const forget = turns.onStop(() => {
        withdraw?.()
        end()
        server.close()
      })
      server.on(tlsOptions === undefined ? 'connection' : 'secureConnection', (socket: net.Socket) => {
        adoptSocket(socket, turns, accept, current?.().revocations, path === undefined ? findOrigin : undefined)
      })
      listenOn(server, where, (error) => {
        if (error !== undefined) {
          forget()
          end()
          turns.enter(done, err(listenFailure(address, error)))
          return
        }
        server.on('error', (later) => diagnostics.log('error', 'listener-error', { address, reason: later.message }))
        const bound = server.address() as net.AddressInfo | null
        const listener: Listener = {
          ...(current !== undefined && { validities: () => current().validities }),
          address: 'path' in where ? address : formatAddress(where.host, bound?.port ?? where.port),
          unref: () => void server.unref(),
          close(closed) {
            forget()
            withdraw?.()
            end()
            // The callback of `server.close` would wait until all connections have ended, but closing a listener keeps
            // them open.
            server.close()
            turns.later(closed, undefined)
          },
        }
        if (tlsOptions === undefined && !turns.stopped) withdraw = offer?.(listener.address, accept)
        turns.enter(done, ok(listener))
      })
    }

    if (tlsOptions === undefined) return open(net.createServer(SOCKETS), undefined, () => {})
    const credentials = credentialsOf(tlsOptions)
    credentials.load((loaded) => {
      if (turns.stopped) return
      if (loaded instanceof Error) {
        const why = `TLS for ${address} cannot be set up: ${loaded.message}`
        turns.later(done, err(failure('invalid-request', why, { address })))
        return
      }
      const server = makeTlsServer(tlsOptions, loaded, diagnostics)
      const { current, stop } = followFiles(server, loaded, credentials)
      server.on('secureConnection', (socket) => credentials.closeWhenRevoked?.(socket, current().revocations))
      open(server, current, stop)
    })
  }
}
