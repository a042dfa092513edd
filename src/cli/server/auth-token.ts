/** Parses `--auth-token` in etcd's syntax: simple tokens, or JWT and its signing keys. */
import type { JwtOptions, ServerOptions } from '../../cluster/member/index.ts'
import { readOptionBytes, readPemFile } from '../option-files.ts'
import { durationMs } from '../duration.ts'
import { usage } from '../exit.ts'

const NAMES: readonly string[] = ['sign-method', 'priv-key', 'pub-key', 'ttl']
const EXAMPLE = 'jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m'

export function jwtOf(text: string): Pick<ServerOptions, 'jwt'> {
  const [kind, ...pairs] = text.split(',')
  if (kind === 'simple' && pairs.length === 0) return {}
  if (kind !== 'jwt') return usage(`--auth-token must be simple or like ${EXAMPLE}, not ${JSON.stringify(text)}`)
  const settings = new Map<string, string>()
  for (const pair of pairs) {
    const [name = '', value = ''] = pair.split(/=(.*)/s)
    if (!NAMES.includes(name) || value === '' || settings.has(name))
      usage(`--auth-token takes each of ${NAMES.join(', ')} once, with a value, but not ${JSON.stringify(pair)}`)
    settings.set(name, value)
  }
  return { jwt: optionsOf(settings) }
}

function optionsOf(settings: ReadonlyMap<string, string>): JwtOptions {
  const signMethod = settings.get('sign-method') ?? usage(`--auth-token jwt needs a sign-method: ${EXAMPLE}`)
  const ttl = settings.get('ttl')
  const ttlMs = ttl === undefined ? undefined : durationMs(ttl)
  if (ttl !== undefined && !ttlMs) usage(`--auth-token: ttl must be a time like 10m or 30s, not ${JSON.stringify(ttl)}`)
  const read = (name: string, part: 'key' | 'publicKey'): Uint8Array | undefined => {
    const [path, source] = [settings.get(name), `--auth-token ${name}`]
    if (path === undefined) return undefined
    // An HMAC secret is raw bytes, as in etcd.
    return /^[RPE]S/.test(signMethod) ? Buffer.from(readPemFile(part, path, source)) : readOptionBytes(path, source)
  }
  const [privateKey, publicKey] = [read('priv-key', 'key'), read('pub-key', 'publicKey')]
  return {
    signMethod,
    ...(privateKey && { privateKey }),
    ...(publicKey && { publicKey }),
    ...(ttlMs !== undefined && { ttlMs }),
  }
}
