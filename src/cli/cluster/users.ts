/** `skein auth`, `skein user` and `skein role`: role-based access control for a space. */
import { text } from '../../platform/base/index.ts'
import type { Client, PermissionType } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { KEY_VERB } from '../client-key.ts'
import { followUp } from '../follow-up.ts'
import { DATA_OPTIONS, withSpace } from '../client-session.ts'
import { flag, type Parsed } from '../options.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'
import { permissionText } from '../permission-text.ts'
import { newPassword } from '../password.ts'

const connected =
  (
    act: (users: Client['users'], words: readonly string[], output: Output, parsed: Parsed) => Promise<void>,
  ): Verb['run'] =>
  async (words, parsed, output) =>
    withSpace(parsed, async ({ users }) => {
      await act(users, words, output, parsed)
      return EXIT.ok
    })

export const AUTH_COMMAND: Command = noun({
  name: 'auth',
  group: 'security',
  summary: 'show, enable or disable authentication',
  details: [
    'The users of the default space cover every space: see skein space allow. With --space, a strong space gets users and roles of its own instead.',
  ],
  options: DATA_OPTIONS,
  examples: ['user add root', 'user grant root root', 'auth enable', 'auth status --user root'],
  verbs: [
    {
      name: 'status',
      summary: 'show whether authentication is enabled',
      usage: '',
      run: connected(async (users, _words, output) => {
        const { enabled, revision } = await users.status()
        report(output, { enabled, revision }, `${enabled ? 'enabled' : 'disabled'}, revision ${revision}`)
      }),
    },
    {
      name: 'enable',
      summary: 'require a user for every request',
      usage: '',
      details: ['First add the user root and grant it the role root, which has all permissions.'],
      run: connected(async (users, _words, output) => {
        await users.enable()
        report(output, { enabled: true }, 'Authentication is enabled. Every request needs a user: --user NAME')
      }),
    },
    {
      name: 'disable',
      summary: 'stop requiring these users',
      usage: '',
      run: connected(async (users, _words, output) => {
        await users.disable()
        report(output, { enabled: false }, 'Authentication is disabled.')
      }),
    },
    KEY_VERB,
  ],
})

const PROMPTS = 'Prompts for the new password. If standard input is not a terminal, its first line is the password.'

export const USER_COMMAND: Command = noun({
  name: 'user',
  group: 'security',
  summary: 'manage users, their passwords and their roles',
  options: DATA_OPTIONS,
  examples: ['user add ann --user root', 'user grant ann reader --user root'],
  verbs: [
    {
      name: 'list',
      summary: 'list the users',
      usage: '',
      run: connected(async (users, _words, output) => list(output, 'users', await users.list())),
    },
    {
      name: 'show',
      summary: 'list a user’s roles',
      usage: 'NAME',
      run: connected(async (users, [name = ''], output) => list(output, 'roles', await users.get(name))),
    },
    {
      name: 'add',
      summary: 'add a user',
      usage: 'NAME [--no-password]',
      options: { 'no-password': flag('the user authenticates with a client certificate whose common name is NAME') },
      details: [PROMPTS],
      run: connected(async (users, [name = ''], output, parsed) => {
        await users.add(name, parsed.flag('no-password') ? undefined : await newPassword(name))
        const next = followUp(parsed, ['user', 'grant', name, 'ROLE'])
        report(output, { user: name }, `${name} is a user, but has no role yet: ${next}`)
      }),
    },
    {
      name: 'password',
      summary: 'change a user’s password',
      usage: 'NAME',
      details: [PROMPTS],
      run: connected(async (users, [name = ''], output) => {
        await users.changePassword(name, await newPassword(name))
        report(output, { user: name }, `${name} has a new password, and must log in again.`)
      }),
    },
    {
      name: 'delete',
      summary: 'delete a user',
      usage: 'NAME',
      run: connected(async (users, [name = ''], output) => {
        await users.delete(name)
        report(output, { user: name }, `${name} is no longer a user.`)
      }),
    },
    {
      name: 'grant',
      summary: 'grant a role to a user',
      usage: 'NAME ROLE',
      run: connected(async (users, [name = '', role = ''], output) => {
        await users.grant(name, role)
        report(output, { user: name, role }, `${name} has the role ${role}.`)
      }),
    },
    {
      name: 'revoke',
      summary: 'revoke a role from a user',
      usage: 'NAME ROLE',
      run: connected(async (users, [name = '', role = ''], output) => {
        await users.revoke(name, role)
        report(output, { user: name, role }, `${name} no longer has the role ${role}.`)
      }),
    },
  ],
})

export const PERMISSION_TYPES: readonly PermissionType[] = ['read', 'write', 'readwrite']

const PREFIX_OPTION = { prefix: flag('all keys with the prefix KEY') } as const

export const ROLE_COMMAND: Command = noun({
  name: 'role',
  group: 'security',
  summary: 'manage roles and their permissions on key ranges',
  options: DATA_OPTIONS,
  examples: ['role add reader --user root', 'role allow reader read orders/ --prefix --user root'],
  verbs: [
    {
      name: 'list',
      summary: 'list the roles',
      usage: '',
      run: connected(async ({ roles }, _words, output) => list(output, 'roles', await roles.list())),
    },
    {
      name: 'show',
      summary: 'list a role’s permissions',
      usage: 'NAME',
      run: connected(async ({ roles }, [name = ''], output) => show(name, await roles.get(name), output)),
    },
    {
      name: 'add',
      summary: 'add a role',
      usage: 'NAME',
      run: connected(async ({ roles }, [name = ''], output, parsed) => {
        await roles.add(name)
        const next = followUp(parsed, ['role', 'allow', name, 'read', 'KEY'])
        report(output, { role: name }, `${name} is a role, but allows nothing yet: ${next}`)
      }),
    },
    {
      name: 'delete',
      summary: 'delete a role',
      usage: 'NAME',
      run: connected(async ({ roles }, [name = ''], output) => {
        await roles.delete(name)
        report(output, { role: name }, `${name} is no longer a role.`)
      }),
    },
    {
      name: 'allow',
      summary: 'give a role a permission for a key or a range of keys',
      usage: 'NAME read|write|readwrite KEY [END]',
      options: PREFIX_OPTION,
      examples: ['allow reader read orders/ --prefix'],
      run: connected(async ({ roles }, [name = '', word, ...keys], output, parsed) => {
        const permission =
          PERMISSION_TYPES.find((type) => type === word) ??
          usage(`a permission must be one of ${PERMISSION_TYPES.join(', ')}, not ${JSON.stringify(word)}`)
        await roles.allow(name, permission, keysIn(keys, parsed))
        const range = describeRange(keys, parsed.flag('prefix'))
        report(output, { role: name, right: permission }, `${name} may ${permissionText(permission)} ${range}.`)
      }),
    },
    {
      name: 'disallow',
      summary: 'revoke a role’s permission for exactly these keys',
      usage: 'NAME KEY [END]',
      options: PREFIX_OPTION,
      run: connected(async ({ roles }, [name = '', ...keys], output, parsed) => {
        await roles.disallow(name, keysIn(keys, parsed))
        report(output, { role: name }, `${name} no longer has a permission for exactly these keys.`)
      }),
    },
  ],
})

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
