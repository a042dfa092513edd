/** Closes open connections once a reloaded CRL lists their peer's certificate: a connection can last for months. */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { formatAddress, type Diagnostics } from '../index.ts'
import { isRevoked, type Revocations } from './crl.ts'
import { peerCertificateOf } from './peer-certificate.ts'
import { time } from './time.ts'

const RELOAD_MS = 1_000

/** `checked` is the CRL in force at the handshake, whose refusals are sent with their reason. */
export type CloseWhenRevoked = (socket: Socket, checked: Revocations) => void

export function watchRevocations(
  reload: (done: (revocations: Revocations) => void) => void,
  diagnostics: Diagnostics,
): CloseWhenRevoked {
  const open = new Map<Socket, Revocations>()
  let timer: NodeJS.Timeout | undefined

  const closeRevoked = (revocations: Revocations): void => {
    for (const [socket, checked] of open) {
      if (checked === revocations || socket.destroyed) continue
      open.set(socket, revocations)
      const certificate = peerCertificateOf(socket as TLSSocket)
      if (certificate === undefined || !isRevoked(certificate, revocations)) continue
      const peer = formatAddress(socket.remoteAddress, socket.remotePort)
      diagnostics.log('warn', 'revoked-connection-closed', { peer, serial: certificate.serialNumber })
      socket.destroy()
    }
  }

  return (socket, checked) => {
    if (socket.destroyed) return
    if (open.size === 0)
      timer = time()
        .setInterval(() => reload(closeRevoked), RELOAD_MS)
        .unref()
    open.set(socket, checked)
    socket.once('close', () => {
      open.delete(socket)
      if (open.size === 0) time().clearInterval(timer)
    })
  }
}
