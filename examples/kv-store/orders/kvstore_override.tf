# OpenTofu merges this into the provider block of main.tf, which then contacts only the KvStore.
provider "aws" {
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true

  endpoints {
    dynamodb = var.endpoint
    # The provider looks up the default key of an encrypted table, and ignores a refusal.
    kms = var.endpoint
  }
}
