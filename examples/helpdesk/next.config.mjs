export default {
  output: 'standalone',
  serverExternalPackages: ['skein'],
  // Otherwise Next.js takes the checkout around this folder for a monorepo.
  outputFileTracingRoot: import.meta.dirname,
}
