import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tlsHint } from './client-session.ts'

test('hints at TLS if the port is open and TLS may be the problem', () => {
  const cases: [reason: string, speaksTls: boolean, hint: RegExp | undefined][] = [
    ['nothing listens there', false, undefined],
    ['nothing listens there', true, undefined],
    ['127.0.0.1:7701 ended the connection', false, /If it uses TLS, give its CA: --tls-ca/],
    ['the TLS handshake failed (EPROTO)', true, /perhaps without TLS: leave out --tls-ca/],
    ['read ECONNRESET', true, /perhaps without TLS/],
    ['its TLS certificate is not trusted (SELF_SIGNED_CERT_IN_CHAIN)', true, /Give the CA that signed/],
    ['its TLS certificate is for other names than this address', true, /subjectAltName/],
    ['the client shows no certificate', true, /Present a certificate that the servers accept: --tls-cert/],
    ['the key is not the private key of the certificate', true, /Give --tls-key the key that belongs/],
  ]
  for (const [reason, speaksTls, hint] of cases) {
    const told = tlsHint(reason, speaksTls)
    if (hint === undefined) assert.equal(told, undefined, reason)
    else assert.match(told ?? '', hint, reason)
  }
})
