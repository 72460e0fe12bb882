# For the build tools of cloudnative-pg/postgres-extensions-containers
metadata = {
  name                     = "transactional-kafka"
  sql_name                 = "transactional_kafka"
  image_name               = "transactional-kafka"
  licenses                 = ["PostgreSQL", "BSD-2-Clause"]
  shared_preload_libraries = ["transactional_kafka"]
  postgresql_parameters    = {}
  extension_control_path   = []
  dynamic_library_path     = []
  ld_library_path          = ["system"]
  bin_path                 = []
  env                      = {}
  auto_update_os_libs      = false
  required_extensions      = []
  create_extension         = true

  versions = {
    trixie = {
      "18" = {
        package = "3.0.0-1"
        sql     = "3.0"
      }
    }
  }
}
