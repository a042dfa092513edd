/** `skein auth`, `skein user` and `skein role`: role-based access control for a space. */
import { SkeinError, text } from '../../platform/base/index.ts'
import type { Client, PermissionType } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { followUp } from '../follow-up.ts'
import { commandName } from '../command-name.ts'
import { flag, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { permissionText } from '../permission-text.ts'
import { newPassword } from '../password.ts'

export const USER_OPTIONS: OptionSpecs = {
  'no-password': flag('add: the user authenticates with a client certificate whose common name is NAME'),
}
export const ROLE_OPTIONS: OptionSpecs = {
  prefix: flag('allow, disallow: all keys with the prefix KEY'),
}

export const AUTH_FORMS = { status: '', enable: '', disable: '' } as const
export const USER_FORMS = {
  list: '',
  show: 'NAME',
  add: 'NAME',
  password: 'NAME',
  delete: 'NAME',
  grant: 'NAME ROLE',
  revoke: 'NAME ROLE',
} as const
export const ROLE_FORMS = {
  list: '',
  show: 'NAME',
  add: 'NAME',
  delete: 'NAME',
  allow: 'NAME read|write|readwrite KEY [END]',
  disallow: 'NAME KEY [END]',
} as const

/** Finds the subcommand, and checks the number of its arguments. Arguments in brackets may be missing. */
function formOf<Forms extends Readonly<Record<string, string>>>(
  command: string,
  forms: Forms,
  [word, ...rest]: readonly string[],
): { readonly form: keyof Forms; readonly words: readonly string[] } {
  const form = Object.keys(forms).find((candidate) => candidate === word)
  if (form === undefined) usage(`usage: ${commandName()} ${command} ${Object.keys(forms).join(' | ')}`)
  const parameters = (forms[form] ?? '').split(' ').filter((parameter) => parameter !== '')
  const requiredCount = parameters.filter((parameter) => !parameter.startsWith('[')).length
  if (rest.length < requiredCount || rest.length > parameters.length)
    usage(`usage: ${commandName()} ${command} ${form} ${forms[form]}`.trim())
  return { form, words: rest }
}

/** `skein auth`. `client` is connected to the space `default`, and `space` to the one selected with `--space`. */
export async function auth(client: Client, space: Client, parsed: Parsed, output: Output): Promise<number> {
  const { form } = formOf('auth', AUTH_FORMS, parsed.positionals)
  if (form === 'enable') {
    // List the unprotected spaces before enabling authentication, which would lock out this client.
    const unprotected = client === space ? await spacesWithoutAuth(client) : []
    await space.users.enable()
    if (output.json) output.object({ enabled: true, openSpaces: unprotected })
    else {
      output.print('Authentication is enabled. Every request needs a user: --user NAME')
      if (unprotected.length > 0)
        output.print(
          `Any client can still use ${unprotected.join(', ')}. Each space has users of its own: ${followUp(parsed, ['auth', 'enable'], { space: unprotected[0] as string })}`,
        )
    }
  } else if (form === 'disable') {
    await space.users.disable()
    report(output, { enabled: false }, 'Authentication is disabled: any client may read and write everything.')
  } else {
    const { enabled, revision } = await space.users.status()
    report(output, { enabled, revision }, `${enabled ? 'enabled' : 'disabled'}, revision ${revision}`)
  }
  return EXIT.ok
}

/** Lists the strong spaces besides `default` that have authentication off. Other kinds use the users of `default`. */
async function spacesWithoutAuth(client: Client): Promise<readonly string[]> {
  const unprotected: string[] = []
  for (const { name, kind } of await client.spaces.list()) {
    if (name === 'default' || kind !== 'strong') continue
    const status = await client
      .space(name)
      .users.status()
      .catch((error: unknown) => {
        // If the status request is denied, the space has authentication enabled.
        if (error instanceof SkeinError && REFUSED.has(error.code)) return { enabled: true }
        throw error
      })
    if (!status.enabled) unprotected.push(name)
  }
  return unprotected
}

const REFUSED: ReadonlySet<string> = new Set(['authentication-failed', 'permission-denied', 'invalid-request'])

export async function user({ users }: Client, parsed: Parsed, output: Output): Promise<number> {
  const { form, words } = formOf('user', USER_FORMS, parsed.positionals)
  const [name = '', role = ''] = words
  const isPasswordless = parsed.flag('no-password')
  if (isPasswordless && form !== 'add') usage('--no-password can only be used with skein user add')
  switch (form) {
    case 'list':
      list(output, 'users', await users.list())
      break
    case 'show':
      list(output, 'roles', await users.get(name))
      break
    case 'add':
      await users.add(name, isPasswordless ? undefined : await newPassword(name))
      report(
        output,
        { user: name },
        `${name} is a user, but has no role yet: ${followUp(parsed, ['user', 'grant', name, 'ROLE'])}`,
      )
      break
    case 'password':
      await users.changePassword(name, await newPassword(name))
      report(output, { user: name }, `${name} has a new password, and must log in again.`)
      break
    case 'delete':
      await users.delete(name)
      report(output, { user: name }, `${name} is no longer a user.`)
      break
    case 'grant':
      await users.grant(name, role)
      report(output, { user: name, role }, `${name} has the role ${role}.`)
      break
    case 'revoke':
      await users.revoke(name, role)
      report(output, { user: name, role }, `${name} no longer has the role ${role}.`)
      break
    default:
      form satisfies never
  }
  return EXIT.ok
}

export const PERMISSION_TYPES: readonly PermissionType[] = ['read', 'write', 'readwrite']

export async function role({ users: { roles } }: Client, parsed: Parsed, output: Output): Promise<number> {
  const { form, words } = formOf('role', ROLE_FORMS, parsed.positionals)
  const [name = '', ...rest] = words
  switch (form) {
    case 'list':
      list(output, 'roles', await roles.list())
      break
    case 'show':
      show(name, await roles.get(name), output)
      break
    case 'add':
      await roles.add(name)
      report(
        output,
        { role: name },
        `${name} is a role, but allows nothing yet: ${followUp(parsed, ['role', 'allow', name, 'read', 'KEY'])}`,
      )
      break
    case 'delete':
      await roles.delete(name)
      report(output, { role: name }, `${name} is no longer a role.`)
      break
    case 'allow': {
      const [word, ...keys] = rest
      const permission = PERMISSION_TYPES.find((type) => type === word)
      if (permission === undefined)
        return usage(`a permission must be one of ${PERMISSION_TYPES.join(', ')}, not ${JSON.stringify(word)}`)
      await roles.allow(name, permission, keysIn(keys, parsed))
      report(
        output,
        { role: name, right: permission },
        `${name} may ${permissionText(permission)} ${describeRange(keys, parsed.flag('prefix'))}.`,
      )
      break
    }
    case 'disallow':
      await roles.disallow(name, keysIn(rest, parsed))
      report(output, { role: name }, `${name} no longer has a permission for exactly these keys.`)
      break
    default:
      form satisfies never
  }
  return EXIT.ok
}

/** Describes a permission's key range as it was given on the command line. */
function describeRange([key = '', end]: readonly string[], isPrefix: boolean): string {
  if (!isPrefix) return end === undefined ? key : `${key} to ${end}`
  return key === '' ? 'every key' : `every key that begins with ${key}`
}

function keysIn(
  [key = '', end]: readonly string[],
  parsed: Parsed,
): Parameters<Client['users']['roles']['disallow']>[1] {
  if (parsed.flag('prefix')) return end === undefined ? { prefix: key } : usage('give END or --prefix, not both')
  return end === undefined ? { key } : { key, rangeEnd: end }
}

type Permissions = Awaited<ReturnType<Client['users']['roles']['get']>>

function show(name: string, permissions: Permissions, output: Output): void {
  const rows = permissions.map(({ right: permission, key, rangeEnd }) => ({
    right: permission,
    key: text(key),
    // As in etcd, a range end of `\0` means all keys from `key` on.
    ...(rangeEnd.length > 0 && { end: rangeEnd.length === 1 && rangeEnd[0] === 0 ? '' : text(rangeEnd) }),
  }))
  if (output.json) return output.object({ role: name, permissions: rows })
  for (const { right: permission, key, end } of rows) {
    const isAll = end === '' && (key === '' || key === '\0')
    const after = isAll ? 'every key' : `${key} and all keys after it`
    const keys = end === undefined ? key : end === '' ? after : `${key} to ${end}`
    output.print(`${permission} ${keys}`)
  }
}

function list(output: Output, field: string, names: readonly string[]): void {
  if (output.json) return output.object({ [field]: names })
  for (const name of names) output.print(name)
}

function report(output: Output, event: Readonly<Record<string, unknown>>, line: string): void {
  if (output.json) output.object(event)
  else output.print(line)
}
