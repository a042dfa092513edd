export { LogIn as default } from '../account.tsx'
